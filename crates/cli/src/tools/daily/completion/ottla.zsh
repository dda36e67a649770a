#compdef ottla @SCRIPTS@
# Completes ottla and Kafka's scripts in zsh.

_ottla() {
    local binary=ottla candidates line
    local -a described
    [[ ${words[1]} == */ottla ]] && binary=${~words[1]}
    # It fails where a file is wanted, which zsh finds by itself.
    if candidates=$("$binary" @COMPLETE@ "${(@)words[1,CURRENT]}" 2>/dev/null); then
        for line in ${(f)candidates}; do
            described+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}")
        done
        _describe -t ottla 'ottla' described
    else
        _files
    fi
}

# From a directory of $fpath the file is the function itself; sourced, it only declares it.
if [[ ${funcstack[1]} == _ottla ]]; then
    _ottla "$@"
else
    compdef _ottla ottla @SCRIPTS@
fi
