// The page of an invitation: creates a passkey, shows its code, and waits until the person is enrolled.
"use strict";

const JOIN_INTERVAL_MS = 3000;
const linkSecret = location.hash.slice(1);
// The console tells the code only once. A phone may reload the page while its owner makes the call.
const codeKey = `redlatch-code-${linkSecret.slice(0, 16)}`;

const joinStep = (step, content) => postJson(`/join/${step}`, { secret: linkSecret, content });

function showOnly(shown) {
  for (const id of ["enrolment", "compare", "login"]) {
    document.getElementById(id).hidden = id !== shown;
  }
}

// Returns whether the person still waits for a decision.
function showInvitation({ role, name, stage }) {
  const code = localStorage.getItem(codeKey);
  const refuse = (text) => showProblem(new Error(text));
  setText("heading", `Invitation for ${name}`);
  setText("code", code ?? "");
  showOnly(null);
  if (role !== "person") {
    refuse(`This link is for the host of ${name}. There, pass it to redlatch join.`);
  } else if (stage.state === "open") {
    showOnly("enrolment");
  } else if (!code) {
    refuse("This link is already used. If you have not used it, tell your team at once, and ask for a new invitation.");
  } else if (stage.state === "ended") {
    refuse(`You were not enrolled, and need a new invitation: ${stage.detail}`);
  } else if (stage.state === "joined") {
    showOnly("login");
    showOutcome("You are enrolled.");
  } else {
    showOnly("compare");
    showOutcome(`Your passkey works. You are ${stage.detail}.`);
    return true;
  }
  return false;
}

async function followInvitation(pauseMs = JOIN_INTERVAL_MS) {
  try {
    if (showInvitation(await joinStep("state"))) {
      setTimeout(followInvitation, JOIN_INTERVAL_MS);
    }
  } catch (error) {
    showProblem(error);
    // The console restarts at the end of a founding. The pause grows, because a void link fails for ever.
    if (localStorage.getItem(codeKey)) {
      setTimeout(followInvitation, pauseMs, pauseMs * 1.5);
    }
  }
}

document.getElementById("enrol").addEventListener("click", async ({ target: button }) => {
  button.disabled = true;
  try {
    const passkey = await create(await joinStep("start", document.getElementById("device").value));
    const trial = await joinStep("registered", passkey);
    trial.allowCredentials[0].transports = passkey.transports;
    showOutcome("The passkey exists. Confirm once more, to prove that it can sign.");
    const { code } = await joinStep("signed", await get(trial));
    localStorage.setItem(codeKey, code);
    await followInvitation();
  } catch (error) {
    showProblem(error);
  } finally {
    button.disabled = false;
  }
});
// A second link differs only in its fragment, so the browser would keep this page.
addEventListener("hashchange", () => location.hash !== "#main" && location.reload());
followInvitation();
