# Completion of remex for bash. The program quotes its responses, and bash never evaluates them.
_remex() {
    local program=${1/#\~/$HOME} lines=() line
    type -P -- "$program" > /dev/null || program=remex
    while IFS= read -r line; do lines+=("$line"); done < <(
        printf '%s\0%s' "${COMP_LINE:0:COMP_POINT}" "$COMP_LINE" |
            command "$program" completions bash --complete="$2" 2> /dev/null
    )
    COMPREPLY=("${lines[@]:1}")
    if [[ ${lines[0]-} == files ]]; then
        compopt -o default 2> /dev/null
    elif [[ ${COMPREPLY[0]-} == */ ]]; then
        compopt -o nospace 2> /dev/null
    fi
    return 0
}
complete -F _remex remex
