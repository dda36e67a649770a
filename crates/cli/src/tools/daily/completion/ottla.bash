# Completes ottla and Kafka's scripts in bash.

_ottla() {
    local binary=ottla candidates word about
    case ${COMP_WORDS[0]} in
        */ottla) binary=${COMP_WORDS[0]/#\~/$HOME} ;;
    esac
    COMPREPLY=()
    # It fails where a file is wanted, which bash finds by itself.
    if candidates=$("$binary" @COMPLETE@ "${COMP_WORDS[@]:0:COMP_CWORD+1}" 2>/dev/null); then
        compopt +o default 2>/dev/null
        while IFS=$'\t' read -r word about; do
            [ -z "$word" ] || COMPREPLY+=("$word")
        done <<< "$candidates"
    fi
}

complete -o default -F _ottla ottla @SCRIPTS@
