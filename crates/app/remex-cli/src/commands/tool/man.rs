//! `remex man`: writes a manual page for each command. The pages have the texts of the help.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_mangen::Man as Page;
use clap_mangen::roff::{Roff, roman};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::front_page::FRONT_PAGE;

/// Write a manual page for each command
#[derive(Debug, Args)]
#[command(after_help = "\
Creates the directory, and writes the files remex.1, remex-get.1, remex-cluster-add.1 and so on. It
replaces pages with the same names. A package build can run the command, because its output depends
only on the version of Remex.

Examples:
  remex man --dir ~/.local/share/man/man1
  remex man --dir package/usr/share/man/man1")]
pub(crate) struct Man {
    /// Directory for the pages
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

impl Man {
    pub(crate) fn run(self, cli: Command, globals: &Globals) -> Result<(), Failure> {
        let (about, _) = FRONT_PAGE.split_once(".\n").unwrap_or_default();
        let exit_codes = FRONT_PAGE.find("Exit codes:").map_or("", |start| &FRONT_PAGE[start..]);
        let mut cli = cli.about(about.replace("Remex, a", "A")).after_help(format!(
            "{exit_codes}\nThe file ~/.config/remex/config.toml stores the contexts: see remex-context(1).\n\n\
             Examples:\n  remex dev\n  remex put app/config '{{\"replicas\": 3}}'\n  remex get app/config"
        ));
        cli.build();
        let written =
            std::fs::create_dir_all(&self.dir).and_then(|()| write(&cli, None, &self.dir));
        let directory = self.dir.display();
        let pages = written.map_err(|error| {
            Failure::new(Exit::Failure, format!("cannot write to {directory}: {error}"))
                .hint("choose another directory with --dir")
        })?;
        globals.note(&format!("wrote {pages} manual pages to {directory}"));
        Ok(())
    }
}

/// Writes the pages of a command and of its subcommands. Returns their number.
fn write(command: &Command, parent: Option<&str>, directory: &Path) -> io::Result<usize> {
    let name = command.get_display_name().unwrap_or(command.get_name());
    std::fs::write(directory.join(format!("{name}.1")), render(command, name, parent)?)?;
    let subcommands = command.get_subcommands().filter(|it| !it.is_hide_set());
    Ok(1 + subcommands.map(|it| write(it, Some(name), directory)).sum::<io::Result<usize>>()?)
}

fn render(command: &Command, name: &str, parent: Option<&str>) -> io::Result<Vec<u8>> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let (details, examples) = help.rsplit_once("Examples:\n").unwrap_or((&help, ""));
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    // The usage of the help is shorter than a list of all options.
    let usage = command.clone().render_usage().to_string().replace("Usage: ", "");
    let shown = command.clone().override_usage(usage).subcommand_help_heading("COMMANDS");
    let shown = shown.mut_args(|it| match it.is_global_set() {
        true => it.hide(false).hide_possible_values(false).help_heading("Global options"),
        false => it,
    });
    let source = concat!("Remex ", env!("CARGO_PKG_VERSION"));
    // An empty date would shift the later fields of the title.
    let page =
        Page::new(shown).title(name.to_uppercase()).date(" ").source(source).manual("Remex Manual");
    let mut out = Vec::new();
    page.render_title(&mut out)?;
    // Hyphens and stretched lines would break the options and the commands in the text.
    out.extend(b".nh\n.ad l\n");
    page.render_name_section(&mut out)?;
    page.render_synopsis_section(&mut out)?;
    section("DESCRIPTION", &format!("{about}.\n\n{details}"), &mut out)?;
    if command.has_subcommands() {
        page.render_subcommands_section(&mut out)?;
    }
    page.render_options_section(&mut out)?;
    section("EXAMPLES", examples, &mut out)?;
    if let Some(parent) = parent {
        section("SEE ALSO", &format!("{parent}(1)"), &mut out)?;
    }
    Ok(out)
}

/// Converts a text of the help. Indented lines are tables or commands and keep their form. Other lines are wrapped again.
fn section(title: &str, text: &str, out: &mut Vec<u8>) -> io::Result<()> {
    let mut roff = Roff::new();
    roff.control("SH", [title]);
    let mut previous = "";
    for line in text.trim_end().lines() {
        if line.is_empty() {
            roff.control("PP", []);
        } else if line.starts_with(' ') {
            roff.control("nf", []).text([roman(line)]).control("fi", []);
        } else {
            if previous.ends_with(['.', ':']) || line.starts_with("- ") {
                roff.control("br", []);
            }
            roff.text([roman(line)]);
        }
        previous = line;
    }
    roff.to_writer(out)
}
