//! Restricts the data folders to the user of this process, because profiles name functions, hosts and customers.

use std::fs::{self, DirBuilder, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use flamelake_object_storage::is_file_of_finder;
use tracing::{info, warn};

use crate::config::ServerSettings;
use crate::disks::folders;

const OWNER: u32 = 0o700;
const OTHERS: u32 = 0o007;

/// Creates missing folders with mode 700, and sets that mode on those that every user of the machine can access. A folder that is open only
/// to a group stays unchanged.
pub(crate) fn restrict(settings: &ServerSettings) {
    for (what, folder) in folders(settings) {
        if !folder.exists() {
            // Ignore errors, because the component that uses the folder reports them.
            let _ = DirBuilder::new().recursive(true).mode(OWNER).create(&folder);
        } else if is_world_accessible(&folder) && is_data_folder(&folder) {
            match fs::set_permissions(&folder, Permissions::from_mode(OWNER)) {
                Ok(()) => {
                    info!(what, folder = %folder.display(), "restricted a world-accessible data folder to its owner (mode 700)")
                }
                // Do not warn in a Kubernetes pod. A volume's top folder belongs to the user root, so the pod cannot change its mode. The
                // kubelet already keeps other users of the node out of it.
                Err(error) if error.kind() == ErrorKind::PermissionDenied && is_in_pod() => {}
                Err(error) => {
                    warn!(what, folder = %folder.display(), %error, "the data folder is open to every user of this machine, and the server cannot change its permissions. As its owner or root, run `chmod 700 {}`", folder.display());
                }
            }
        }
    }
}

/// Whether this process runs in a Kubernetes pod. The kubelet sets `KUBERNETES_SERVICE_HOST` in every container.
fn is_in_pod() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

fn is_world_accessible(folder: &Path) -> bool {
    fs::metadata(folder).is_ok_and(|metadata| metadata.permissions().mode() & OTHERS != 0)
}

/// Whether the folder is empty or holds this server's data. This keeps a wrong setting from changing the permissions of, for example, a
/// home folder.
fn is_data_folder(folder: &Path) -> bool {
    let Ok(entries) = fs::read_dir(folder) else { return false };
    let names: Vec<_> = entries.flatten().map(|entry| entry.file_name()).collect();
    names.iter().all(|name| name == "lost+found" || name == "log" || is_file_of_finder(&name.to_string_lossy()))
        || names.iter().any(|name| name == "tenants" || name == "lock")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(folder: &Path) -> u32 {
        fs::metadata(folder).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn only_the_owner_reads_the_data() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("a/data");
        let mut settings = ServerSettings::default();
        settings.storage.backend = "filesystem".into();
        settings.storage.filesystem.dir = folder.display().to_string();
        restrict(&settings);
        assert_eq!(mode(&folder), 0o700);
        for (before, file, after) in [
            (0o755, None, 0o700),
            (0o750, None, 0o750),
            (0o755, Some("letters"), 0o755),
            (0o755, Some("tenants"), 0o700),
        ] {
            fs::set_permissions(&folder, Permissions::from_mode(before)).unwrap();
            if let Some(file) = file {
                fs::write(folder.join(file), "").unwrap();
            }
            restrict(&settings);
            assert_eq!(mode(&folder), after, "{before:o} {file:?}");
        }
    }
}
