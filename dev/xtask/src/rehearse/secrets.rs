//! Secrets, and their volumes in the layout of the kubelet.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use super::container::{SecretName, SecretVolume};

/// The keys of a Secret and their values.
pub(super) type Data = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(super) struct Secrets {
    data: BTreeMap<String, Data>,
    mounted: Vec<(PathBuf, SecretVolume)>,
}

impl Secrets {
    /// Creates or replaces a Secret, and updates its volumes.
    pub(super) fn set(&mut self, name: &str, data: Data) -> anyhow::Result<()> {
        self.data.insert(name.to_owned(), data);
        let mut affected = self.mounted.iter().filter(|(_, volume)| volume.secret.name == name);
        affected.try_for_each(|(folder, volume)| self.write(folder, volume))
    }

    /// Fails for a missing Secret that is not optional, because Kubernetes would not start the pod.
    pub(super) fn get(&self, secret: &SecretName) -> anyhow::Result<Data> {
        let data = self.data.get(&secret.name);
        ensure!(data.is_some() || secret.is_optional, "the Secret {} is missing", secret.name);
        Ok(data.cloned().unwrap_or_default())
    }

    /// Creates a volume below `parent`, and returns its folder.
    pub(super) fn mount(
        &mut self,
        parent: &Path,
        volume: &SecretVolume,
    ) -> anyhow::Result<PathBuf> {
        let folder = create_folder(parent, "secret-")?;
        self.write(&folder, volume)?;
        self.mounted.push((folder.clone(), volume.clone()));
        Ok(folder)
    }

    /// Stops updating the volumes, whose pods no longer exist.
    pub(super) fn unmount_all(&mut self) {
        self.mounted.clear();
    }

    /// Writes the files into a new folder, and then replaces the link `..data`. Each visible file is a link into `..data`.
    fn write(&self, folder: &Path, volume: &SecretVolume) -> anyhow::Result<()> {
        let data = self.get(&volume.secret)?;
        let all = data.keys().map(|key| (key.clone(), key.clone())).collect();
        let items = if volume.items.is_empty() { &all } else { &volume.items };
        let version = create_folder(folder, "..version-")?;
        for (key, name) in items {
            let file = version.join(name);
            fs::write(&file, data.get(key).with_context(|| format!("the Secret lacks {key}"))?)?;
            chown(&file, Some(0), Some(volume.group))?;
            fs::set_permissions(&file, Permissions::from_mode(volume.mode))?;
            if !folder.join(name).is_symlink() {
                symlink(Path::new("..data").join(name), folder.join(name))?;
            }
        }
        symlink(version.strip_prefix(folder)?, folder.join("..new"))?;
        Ok(fs::rename(folder.join("..new"), folder.join("..data"))?)
    }
}

fn create_folder(parent: &Path, prefix: &str) -> anyhow::Result<PathBuf> {
    let folder = parent.join(format!("{prefix}{}", fastrand::u64(..)));
    fs::create_dir(&folder)?;
    fs::set_permissions(&folder, Permissions::from_mode(0o755))?;
    Ok(folder)
}
