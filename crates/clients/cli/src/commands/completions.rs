//! `flamelake completions`: prints the completion script for a shell. The scripts for bash, zsh and fish call
//! `flamelake complete`.

use clap::CommandFactory as _;
use clap_complete::Shell;

use super::CliCommand;

const BASH: &str = r#"# Completes flamelake in bash. `flamelake flamegraph <Tab>` offers the services of the server.
_flamelake() {
    local line="${COMP_LINE:0:COMP_POINT}" words current breaks prefix IFS
    read -ra words <<< "$line"
    [[ $line == *[[:space:]] ]] && words+=("")
    current="${words[${#words[@]} - 1]}"
    IFS=$'\n'
    COMPREPLY=($("$1" complete -- "${words[@]:1}" 2>/dev/null))
    # Bash splits words at = and :, so remove the prefix that is already on the command line.
    breaks="${COMP_WORDBREAKS//[^=:]/}"
    if [[ -n $breaks && $current == *[$breaks]* ]]; then
        prefix="${current%"${current##*[$breaks]}"}"
        COMPREPLY=("${COMPREPLY[@]#"$prefix"}")
    fi
    [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *= ]] && compopt -o nospace 2>/dev/null
    return 0
}
complete -o default -F _flamelake flamelake
"#;

const ZSH: &str = r#"#compdef flamelake
# Completes flamelake in zsh. `flamelake flamegraph <Tab>` offers the services of the server.
_flamelake() {
    local -a found
    found=("${(@f)$("${words[1]}" complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)}")
    found=(${found:#})
    if (( ! $#found )); then
        _files
        return
    fi
    compadd -S '' -- ${(M)found:#*=}
    compadd -- ${found:#*=}
}
if [ "$funcstack[1]" = "_flamelake" ]; then
    _flamelake "$@"
else
    compdef _flamelake flamelake
fi
"#;

const FISH: &str = r#"# Completes flamelake in fish. `flamelake flamegraph <Tab>` offers the services of the server.
function __flamelake_complete
    set -l words (commandline -opc) (commandline -ct)
    set -l found ($words[1] complete -- $words[2..-1] 2>/dev/null)
    if test (count $found) -gt 0
        printf '%s\n' $found
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c flamelake -f -a '(__flamelake_complete)'
"#;

pub(crate) fn script(shell: Shell) -> String {
    match shell {
        Shell::Bash => BASH.to_owned(),
        Shell::Zsh => ZSH.to_owned(),
        Shell::Fish => FISH.to_owned(),
        other => {
            let mut script = Vec::new();
            clap_complete::generate(other, &mut CliCommand::command(), "flamelake", &mut script);
            String::from_utf8_lossy(&script).into_owned()
        }
    }
}
