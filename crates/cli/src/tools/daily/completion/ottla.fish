# Completes ottla and Kafka's scripts in fish.

function __ottla_complete
    set -l words (commandline -opc)
    set -l last (commandline -ct)
    # It fails where a file is wanted, which fish finds by itself.
    ottla @COMPLETE@ $words "$last" 2>/dev/null
    or __fish_complete_path "$last"
end

for name in ottla @SCRIPTS@
    complete -c $name -f -a '(__ottla_complete)'
end
