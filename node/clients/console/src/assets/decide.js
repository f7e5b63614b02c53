// The buttons on the page of one intent or mission.
//
//   click ─▶ question of the console ─▶ passkey ─▶ signed answer ─▶ outcome
//
// The console decides nothing from this script: it checks the text, and the journal checks the signature.
"use strict";

(() => {
  const section = document.getElementById("decision");
  const reason = section.querySelector("input[type=text]");
  // The form for an unknown outcome proposes, and signs nothing.
  const buttons = [...section.querySelectorAll("button:not(#propose)")];
  const needsReason = (button) => "needsReason" in button.dataset;
  const readElsewhere = document.getElementById("read-elsewhere");
  const sendBack = document.getElementById("send-back");
  const heardCode = document.getElementById("heard-code");
  const codeTexts = heardCode === null ? [] : textsWith(new RegExp(heardCode.dataset.code.replace(" ", " ?"), "g"));
  let isBusy = false;
  let isOver = false;

  // The texts of the page that have this code, each as it is and without the code.
  function textsWith(code) {
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    const texts = [];
    while (walker.nextNode()) {
      const node = walker.currentNode;
      texts.push({ node, shown: node.data, hidden: node.data.replace(code, "········") });
    }
    return texts.filter((it) => it.shown !== it.hidden);
  }

  function update() {
    const digits = (text) => text.toLowerCase().replace(/\s/g, "");
    const isUnheard = heardCode !== null && !digits(heardCode.value).startsWith(digits(heardCode.dataset.code));
    for (const { node, shown, hidden } of codeTexts) {
      node.data = isUnheard ? hidden : shown;
    }
    const lacksPart = document.querySelector("[data-unread]") !== null;
    const isUnread = lacksPart && !readElsewhere.checked;
    document.getElementById("unread").hidden = !lacksPart || buttons.every(needsReason);
    document.getElementById("controls").hidden = isOver || section.querySelector("[data-over]") !== null;
    for (const button of buttons) {
      // A person can decline what they have not read.
      button.disabled = isBusy || isOver || ((isUnread || isUnheard) && !needsReason(button));
    }
    section.setAttribute("aria-busy", String(isBusy));
  }

  async function sign(button) {
    const click = {
      answer: button.dataset.answer,
      reason: needsReason(button) || reason?.id === "guidance" ? reason.value : "",
      summary: section.dataset.summary,
    };
    const options = await postJson(`${location.pathname}/question`, click);
    showOutcome("Confirm on your device.");
    const assertion = await get(options);
    showOutcome("Recording your answer.");
    return postJson(`${location.pathname}/answer`, { ...click, assertion });
  }

  async function decide(button) {
    const comments = lineComments();
    if (comments.length > 0 && button !== sendBack) {
      showProblem(new Error("Only Send back delivers your comments on lines. Delete them to give another answer."));
      return;
    }
    if (needsReason(button) && comments.length === 0 && reason.value.trim() === "") {
      showProblem(new Error("Write why, so that others know what to change."));
      reason.focus();
      return;
    }
    isBusy = true;
    update();
    showOutcome("Asking the journal.");
    try {
      const recorded = await (button === sendBack
        ? postJson(button.dataset.path, [reason.value, ...comments])
        : sign(button));
      isOver = recorded.ended;
      showOutcome(recorded.outcome);
      refreshNow();
    } catch (error) {
      showProblem(error);
    } finally {
      isBusy = false;
      update();
      (isOver ? section : button).focus();
    }
  }

  buttons.forEach((button) => button.addEventListener("click", () => decide(button)));
  reason?.addEventListener("keydown", (event) => {
    const [button, ...others] =
      lineComments().length > 0 ? [sendBack] : buttons.filter((it) => needsReason(it) && it !== sendBack);
    if (event.key === "Enter" && others.length === 0) {
      button.click();
    }
  });
  readElsewhere.addEventListener("change", update);
  heardCode?.addEventListener("input", update);
  document.addEventListener("rendered", update);
  // The bar must cover neither the end of the page nor the element with the focus.
  new ResizeObserver(() => document.documentElement.style.setProperty("--bar", `${section.offsetHeight}px`)).observe(
    section,
  );
  update();
})();
