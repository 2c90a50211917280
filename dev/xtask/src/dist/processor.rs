//! The processor that the packages are for, and the tools that depend on it.

use std::env;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::{arm, commands};

/// The position of the field `e_machine` in the header of an ELF file.
const ELF_MACHINE_OFFSET: u64 = 18;
const ELF_MACHINE_ARM: u16 = 183;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Processor {
    /// The processor of this machine, which can be ARM too.
    Native,
    /// ARM, on a machine with another processor.
    EmulatedArm,
}

impl Processor {
    pub(super) fn parse(target: &str) -> anyhow::Result<Self> {
        if target == format!("{}-unknown-linux-gnu", env::consts::ARCH) {
            return Ok(Self::Native);
        }
        ensure!(
            target == arm::TARGET,
            "cannot build packages for {target}, only for this machine and for {}",
            arm::TARGET
        );
        Ok(Self::EmulatedArm)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Native => env::consts::ARCH,
            Self::EmulatedArm => "aarch64",
        }
    }

    pub(super) fn build_release(self) -> anyhow::Result<PathBuf> {
        match self {
            Self::Native => commands::build_release(),
            Self::EmulatedArm => arm::build_release(),
        }
    }

    pub(super) fn strip_command(self) -> Command {
        match self {
            Self::Native => Command::new("strip"),
            Self::EmulatedArm => Command::new(arm::STRIP),
        }
    }

    /// Returns a command that runs a program for this processor.
    pub(super) fn command(self, program: &Path) -> Command {
        match self {
            Self::Native => Command::new(program),
            Self::EmulatedArm => arm::emulate(program),
        }
    }

    /// Refuses a program for another processor. Starting it proves nothing, because the kernel may emulate it.
    pub(super) fn check_program(self, program: &Path) -> anyhow::Result<()> {
        let expected = match self {
            Self::Native => read_elf_machine(&env::current_exe()?)?,
            Self::EmulatedArm => ELF_MACHINE_ARM,
        };
        ensure!(
            read_elf_machine(program)? == expected,
            "{} is not a program for {}; --target selects the processor",
            program.display(),
            self.name()
        );
        Ok(())
    }
}

fn read_elf_machine(program: &Path) -> anyhow::Result<u16> {
    let reading = || format!("reading the header of the program {}", program.display());
    let file = File::open(program).with_context(reading)?;
    let mut field = [0; 2];
    file.read_exact_at(&mut field, ELF_MACHINE_OFFSET).with_context(reading)?;
    Ok(u16::from_le_bytes(field))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn target_of_this_machine_needs_no_emulator() {
        let own = format!("{}-unknown-linux-gnu", env::consts::ARCH);
        assert_eq!(Processor::parse(&own).unwrap(), Processor::Native);
        assert!(Processor::parse("aarch64-apple-darwin").is_err());
    }

    #[test]
    fn program_must_be_for_the_processor() {
        let program = env::current_exe().unwrap();
        Processor::Native.check_program(&program).unwrap();
        let is_for_arm = Processor::EmulatedArm.check_program(&program).is_ok();
        assert_eq!(is_for_arm, cfg!(target_arch = "aarch64"));
    }
}
