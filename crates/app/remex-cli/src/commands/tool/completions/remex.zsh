#compdef remex
# Completion of remex for zsh. The program responds with plain text, which zsh quotes.
_remex() {
    local program=${${(Q)words[1]}/#\~/$HOME} line result=1
    local -a lines folders plain described
    whence -p -- "$program" > /dev/null || program=remex
    lines=("${(@f)$(printf '%s\0%s' "${(j: :)words[1,CURRENT]}" "${(j: :)words}" |
        command "$program" completions zsh --complete= 2> /dev/null)}")
    if [[ $lines[1] == files ]]; then
        compset -P '--[^=]##='
        _files
        return
    fi
    for line in "${(@)lines[2,-1]}"; do
        case $line in
            *$'\t'*) described+=("${${${line//\\/\\\\}//:/\\:}/$'\t'/:}") ;;
            */) folders+=("$line") ;;
            *) plain+=("$line") ;;
        esac
    done
    (( $#described )) && _describe -V value described && result=0
    compadd -S '' -a folders && result=0
    compadd -a plain && result=0
    return result
}
if [[ $zsh_eval_context[-1] == loadautofunc ]]; then
    _remex "$@"
else
    (( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
    compdef _remex remex
fi
