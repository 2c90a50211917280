# Completion of remex for fish. The program responds with plain text, which fish quotes.
function __remex_complete
    set -l program (string replace --regex -- '^~' $HOME (commandline --current-process --tokenize)[1])
    command --query -- "$program"; or set program remex
    set -l typed (commandline --current-process --cut-at-cursor | string collect)
    set -l whole (commandline --current-process | string collect)
    set -l lines (printf '%s\0%s' "$typed" "$whole" | command $program completions fish --complete= 2> /dev/null)
    if test "$lines[1]" = files
        set -l word (commandline --current-token --cut-at-cursor)
        complete --do-complete "__remex_takes_files $word"
    else if set --query lines[2]
        printf '%s\n' $lines[2..]
    end
end
complete --erase --command remex
complete --command remex --no-files --keep-order --arguments '(__remex_complete)'
