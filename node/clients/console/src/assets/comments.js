// Comments on the lines of a landing request. They stay in the page until the person sends the request back.
//
// Tab reaches one line of each table, and the arrow keys reach the others.
"use strict";

// The row of each comment, by the text with which the comment begins.
const commentRows = new Map();

// Each comment as "PATH:LINE: text".
function lineComments() {
  const typed = [...commentRows].map(([place, row]) => [place, row.querySelector("input").value.trim()]);
  return typed.filter(([, text]) => text).map((it) => it.join(" "));
}

(() => {
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

  function openComment(line, place) {
    if (!commentRows.has(place)) {
      const row = create("tr", { className: "line-comment" });
      const label = create("label", { textContent: `Your comment on ${place}` });
      const input = create("input", { type: "text", maxLength: 500, autocomplete: "off" });
      input.addEventListener("keydown", (event) => {
        if (event.key === "Enter" || event.key === "Escape") {
          event.preventDefault();
          row.previousElementSibling.querySelector("button").focus();
          row.hidden = input.value.trim() === "";
        }
      });
      row
        .appendChild(create("td", { colSpan: line.cells.length }))
        .appendChild(label)
        .append(input);
      commentRows.set(place, row);
    }
    const row = commentRows.get(place);
    row.hidden = false;
    line.after(row);
    row.querySelector("input").focus();
  }

  function addButton(line, path) {
    const isRemoved = line.matches(".removed");
    const cell = line.cells[isRemoved ? 0 : 1];
    const place = `${path}:${cell.textContent}:${isRemoved ? " (removed line)" : ""}`;
    const button = create("button", { type: "button", tabIndex: -1, textContent: cell.textContent });
    button.ariaLabel = `Comment on ${place}`;
    button.addEventListener("click", () => openComment(line, place));
    cell.replaceChildren(button);
    // The whole file has replaced the table that had the comment.
    if (commentRows.has(place)) {
      line.after(commentRows.get(place));
    }
    return button;
  }

  function prepareTables() {
    // The diff of a single commit has other line numbers.
    for (const table of document.querySelectorAll("#change .lines:not(.commit *, :has(button))")) {
      const path = table.closest(".file").querySelector(".path").textContent;
      const buttons = [...table.rows].map((it) => addButton(it, path));
      buttons[0].tabIndex = 0;
      table.addEventListener("keydown", (event) => {
        const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
        if (step && buttons.includes(event.target)) {
          event.preventDefault();
          buttons[buttons.indexOf(event.target) + step]?.focus();
        }
      });
    }
  }

  if (document.getElementById("send-back")) {
    document.addEventListener("rendered", prepareTables);
    prepareTables();
  }
})();
