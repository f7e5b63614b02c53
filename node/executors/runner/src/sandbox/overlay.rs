//! Finds out whether this host can give a command an overlay of its checkout.
//!
//! That needs bubblewrap 0.11, Linux 6.6, a file system that can be a lower layer, and a sandbox inside a sandbox.

use std::fs::{self, File};
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use super::{Bubblewrap, PROBE_TIME_LIMIT, SandboxProgram};

/// A script that tests what overlays support only on some hosts. It changes a file, replaces a folder, and observes a
/// read as `observe.sh` does.
const PROBE: &str = r#"set -e
echo changed >>folder/file
touch -a -d @1 folder/file
cat folder/file >/dev/null
printf 'folder/file\0' | find -files0-from - -newerat @2 | grep -q .
rm -r folder
mkdir folder
[ ! -e folder/file ]"#;

/// Whether the commands of a sandbox get a copy or an overlay of their checkout.
pub(super) enum CheckoutMode {
    /// A copy. The cell caches the result of the probe: a variant of this sandbox that uses overlays, or `None` if
    /// overlays do not work.
    Copy(OnceLock<Option<Box<Bubblewrap>>>),
    Overlay,
}

impl Default for CheckoutMode {
    fn default() -> CheckoutMode {
        CheckoutMode::Copy(OnceLock::new())
    }
}

impl Bubblewrap {
    /// Returns the variant of this sandbox that uses overlays. `None` if they do not work. Only the first call runs the
    /// probe.
    pub(super) fn overlay(&self) -> Option<&Bubblewrap> {
        let CheckoutMode::Copy(overlay) = &self.checkout_mode else {
            return Some(self);
        };
        let probe = || match self.probe_overlay() {
            Ok(()) => {
                Some(Box::new(Bubblewrap { shared: Arc::clone(&self.shared), checkout_mode: CheckoutMode::Overlay }))
            }
            Err(error) => {
                tracing::warn!(%error, "cannot mount an overlay, so each check gets a copy of its checkout");
                None
            }
        };
        overlay.get_or_init(probe).as_deref()
    }

    fn probe_overlay(&self) -> io::Result<()> {
        let folder = tempfile::tempdir_in(self.shared.folder.path())?;
        let tree = folder.path().join("tree");
        fs::create_dir_all(tree.join("folder"))?;
        File::create(tree.join("folder/file"))?;
        let program = SandboxProgram { has_overlay: true, ..SandboxProgram::new(&tree, PROBE, PROBE_TIME_LIMIT) };
        let end = self.shared.run(&program, None, &AtomicBool::new(false))?;
        if end.status.is_ok_and(|it| it.success()) {
            return Ok(());
        }
        Err(io::Error::other(String::from_utf8_lossy(&end.log).trim().replace('\n', "; ")))
    }
}
