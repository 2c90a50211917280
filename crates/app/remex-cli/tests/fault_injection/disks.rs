//! Creates and mounts small file systems. This needs root.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use remex_testkit::cluster::new_command;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Tmpfs,
    /// An ext4 file system in an image file.
    Ext4,
}

/// A mounted file system. Dropping the value unmounts the file system.
#[derive(Debug)]
pub(crate) struct Mount {
    path: PathBuf,
    /// The image file of an ext4 file system.
    image: Option<PathBuf>,
}

impl Mount {
    /// Creates and mounts a file system. The image file of an ext4 file system is created in the directory `beside`.
    pub(crate) fn make(kind: Kind, mebibytes: u64, path: &Path, beside: &Path) -> Self {
        fs::create_dir_all(path).unwrap();
        match kind {
            Kind::Tmpfs => {
                let size = format!("size={mebibytes}m");
                run("mount", &["-t", "tmpfs", "-o", &size, "remex-rig", text(path)]).unwrap();
                Self { path: path.to_owned(), image: None }
            }
            Kind::Ext4 => {
                let image = beside.join("disk.img");
                File::create(&image).unwrap().set_len(mebibytes << 20).unwrap();
                run("mkfs.ext4", &["-q", "-F", text(&image)]).unwrap();
                Self::of_image(image, path)
            }
        }
    }

    /// Mounts the image file of an ext4 file system.
    fn of_image(image: PathBuf, path: &Path) -> Self {
        fs::create_dir_all(path).unwrap();
        run("mount", &["-o", "loop", text(&image), text(path)]).unwrap();
        Self { path: path.to_owned(), image: Some(image) }
    }

    /// Changes options of the mounted file system, such as the size of a tmpfs.
    pub(crate) fn set_options(&self, options: &str) {
        run("mount", &["-o", &format!("remount,{options}"), text(&self.path)]).unwrap();
    }

    pub(crate) fn image(&self) -> &Path {
        self.image.as_ref().expect("the file system is ext4")
    }

    /// Simulates a power failure. Later writes do not reach the disk, and all calls fail. After the next mount, the file
    /// system contains only synced data.
    ///
    /// # Errors
    /// Returns the missing program or permission.
    pub(crate) fn shut_down(&self) -> Result<(), String> {
        // The ioctl is EXT4_IOC_SHUTDOWN. The flag 2 means that the journal is not flushed.
        let script = "open F, '<', $ARGV[0] or die $!; my $how = pack 'L', 2; \
                      ioctl F, 0x8004587d, $how or die $!";
        run("perl", &["-e", script, text(&self.path)])
    }

    /// Unmounts the file system and mounts it again.
    pub(crate) fn remount(self) -> Self {
        let (path, image) = (self.path.clone(), self.image().to_owned());
        drop(self);
        Self::of_image(image, &path)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // A killed process can still use the file system for a moment. A lazy unmount works then.
        if run("umount", &[text(&self.path)]).is_err() {
            run("umount", &["-l", text(&self.path)]).ok();
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary paths are valid UTF-8")
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = new_command(program)
        .args(arguments)
        .output()
        .map_err(|error| format!("cannot start {program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let messages = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(format!("{program} {} failed: {messages}", arguments.join(" ")))
}
