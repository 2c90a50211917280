//! [`OptionNames`], which remains only for programs that were written for earlier releases.

/// Texts, each with its replacement. The first match counts. Remex itself does not use this type, because its messages
/// already name the options of the command line that has started the node.
#[derive(Clone, Copy, Debug, Default)]
pub struct OptionNames(&'static [(&'static str, &'static str)]);

impl OptionNames {
    /// Creates the list from pairs of an option of `remex serve` and its replacement.
    pub const fn new(pairs: &'static [(&'static str, &'static str)]) -> Self {
        Self(pairs)
    }

    /// Replaces the options of `remex serve` in a message by those of the other store. A command of `remex`
    /// after a colon or a backtick keeps its options.
    pub fn translate(self, text: &str) -> String {
        let ends_option = |rest: &&str| {
            !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '-')
        };
        let mut translated = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let found =
                self.0.iter().filter(|(ours, _)| !ours.is_empty()).find_map(|(ours, theirs)| {
                    Some((*theirs, rest.strip_prefix(ours).filter(ends_option)?))
                });
            let is_command = rest.starts_with("remex ")
                && (translated.ends_with(": ") || translated.ends_with('`'));
            let kept = match is_command {
                true => rest.find([';', '`']).unwrap_or(rest.len()),
                false => first.len_utf8(),
            };
            let (word, after) = found.unwrap_or_else(|| rest.split_at(kept));
            translated.push_str(word);
            rest = after;
        }
        translated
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
            ("run: remex import --name a; or --name", "run: remex import --name a; or -id"),
            ("é --listen", "é --raft"),
        ] {
            assert_eq!(OPTION_NAMES.translate(text), want);
        }
        assert_eq!(OptionNames::default().translate("add --join"), "add --join");
    }
}
