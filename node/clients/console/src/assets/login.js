// The login of the served console. It appears at the address of the wanted page, so a reload leads there.
"use strict";

(() => {
  const button = document.getElementById("login");
  button.addEventListener("click", async () => {
    button.disabled = true;
    try {
      const { ticket, options } = await postJson("/login/question");
      await postJson("/login/answer", { ticket, assertion: await get(options) });
      location.reload();
    } catch (error) {
      showProblem(error);
      button.disabled = false;
    }
  });
  button.disabled = false;
})();
