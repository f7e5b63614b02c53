//! Measurer, reviewer and worker refuse their jobs while the boot policy refuses their build.

use super::*;

const REFUSAL: &str = "the boot policy refuses the build of this service";

/// Needs the check `test`, a refused runner, and a grant that a reset has lowered.
pub(crate) fn no_service_measures_reviews_or_works(organism: &Organism, runner: &Runner) {
    let clone = Checkout::of(organism, "agent");
    for (name, role) in [("worker", "agent"), ("reviewer", "agent"), ("second", "runner")] {
        clone.json("operator", &format!("admit {name} --new {role}"));
    }
    organism.propose_and_approve(&["evidence", "--reviewer", "reviewer", "--hide-verdicts"]);
    let [worker, reviewer] =
        ["worker", "reviewer"].map(|it| Runner::start_with(organism, it, it, &format!("[{it}]\ncommand = 'true'\n")));

    // A runner also measures without a job. Only that part shows its refusal in the readiness.
    let log = organism.file("restore.log", "");
    let _proposal = Process::start(&mut clone.command("operator", "propose grant restore"), Path::new(&log));
    eventually("the measurer refuses", STEP_TIMEOUT, || runner.page("/readyz")?.1.contains(REFUSAL).then_some(()));

    clone.commit("unreviewed", "1\n");
    let _landing = clone.landing("--ref topic --waive test", "waiting for 1 approval");
    eventually("the reviewer refuses", STEP_TIMEOUT, || reviewer.process.output().contains(REFUSAL).then_some(()));

    let await_refusal = |duty: &str| {
        eventually(duty, STEP_TIMEOUT, || worker.process.output().split_once(duty)?.1.contains(REFUSAL).then_some(()));
    };
    let brief = organism.file("brief.toml", "goal = 'g'\n[[steps]]\nland = 'main'\nwork = 'w'\nsetup = 'true'\n");
    clone.json("agent", &format!("mission new {brief}"));
    clone.json("approver", "mission confirm m1 --yes");
    await_refusal("kind=prepare");
    clone.json("approver", "mission answer m1 --waive-readiness --reason unlisted --yes");
    await_refusal("kind=execute");
    assert_eq!(clone.json("agent", "mission show m1")["run"]["phase"], "dispatching");
    crate::roster::await_alarm(organism, "agent worker");
}
