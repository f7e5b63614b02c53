// The page of `redlatch console enrol`: creates a passkey, signs with it once, and asks for a second one.
"use strict";

function showPasskeys(answer) {
  const items = answer.passkeys.map((name) => {
    const item = document.createElement("li");
    item.textContent = name;
    return item;
  });
  document.getElementById("passkeys").replaceChildren(...items);
  document.getElementById("second").hidden = answer.done;
  document.getElementById("enrolment").hidden = answer.done;
  showOutcome(answer.outcome);
}

async function enrol() {
  const device = document.getElementById("device");
  const options = await postJson("/enrol/start", { device: device.value });
  showOutcome("Your browser now asks where to keep the passkey.");
  const passkey = await create(options);
  const trial = await postJson("/enrol/registered", passkey);
  trial.allowCredentials[0].transports = passkey.transports;
  showOutcome("The passkey exists. Confirm once more, to prove that it can sign.");
  showPasskeys(await postJson("/enrol/signed", await get(trial)));
  device.value = "";
}

async function finish() {
  showPasskeys(await postJson("/enrol/finish"));
}

// Runs `action` at a click. Until it ends, no button works.
function onClick(id, action) {
  document.getElementById(id).addEventListener("click", async () => {
    const buttons = document.querySelectorAll("#enrolment button");
    buttons.forEach((button) => (button.disabled = true));
    try {
      await action();
    } catch (error) {
      showProblem(error);
    } finally {
      buttons.forEach((button) => (button.disabled = false));
    }
  });
}

onClick("enrol", enrol);
onClick("finish", finish);
