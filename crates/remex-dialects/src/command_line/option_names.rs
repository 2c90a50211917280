//! Replaces the options of `remex serve` in messages, if the user has started the node with the
//! command line of another store.

/// Options of `remex serve`, each with the option of another store that replaces it in messages.
/// The first match counts.
#[derive(Clone, Copy, Debug, Default)]
pub struct OptionNames(pub(crate) &'static [(&'static str, &'static str)]);

impl OptionNames {
    /// Creates the list from pairs of an option of `remex serve` and its replacement.
    pub const fn new(pairs: &'static [(&'static str, &'static str)]) -> Self {
        Self(pairs)
    }

    /// Replaces the options of `remex serve` in a message by those of the other store.
    pub fn translate(self, text: &str) -> String {
        let ends_option = |rest: &&str| {
            !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-')
        };
        let mut translated = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(at) = rest.find("--") {
            let (before, option) = rest.split_at(at);
            let found = self.0.iter().find_map(|(ours, theirs)| {
                Some((*theirs, option.strip_prefix(ours).filter(ends_option)?))
            });
            let dashes = option.len() - option.trim_start_matches('-').len();
            let (word, after) = found.unwrap_or_else(|| option.split_at(dashes));
            translated.extend([before, word]);
            rest = after;
        }
        translated + rest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translate_replaces_whole_options_only() {
        const OPTION_NAMES: OptionNames = OptionNames(&[
            ("--dialect x=ADDR", "-port"),
            ("--name", "-id"),
            ("--listen", "--raft"),
        ]);
        for (text, want) in [
            ("start it with --name n1, or --names", "start it with -id n1, or --names"),
            ("choose another with --dialect x=ADDR", "choose another with -port"),
            ("--peer-listen and --listen", "--peer-listen and --raft"),
            ("a -- b --name", "a -- b -id"),
            ("--name: 'a b'; ----", "-id: 'a b'; ----"),
            ("é --listen", "é --raft"),
        ] {
            assert_eq!(OPTION_NAMES.translate(text), want);
        }
        assert_eq!(OptionNames::default().translate("add --join"), "add --join");
    }
}
