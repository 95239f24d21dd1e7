// SPDX-License-Identifier: Apache-2.0
/** The scripts that `metallb completion` prints. They call `metallb __complete` and never evaluate its output. */

/** The completion script of each supported shell. */
export const COMPLETION_SCRIPTS = {
  bash: `_metallb() {
  local line words
  # COMP_WORDS is also split at = and :, so split the line at spaces only.
  read -ra words <<<"\${COMP_LINE:0:COMP_POINT}"
  if [[ \${COMP_LINE:COMP_POINT-1:1} == ' ' ]]; then words+=(''); fi
  COMPREPLY=()
  while IFS=$'\\t' read -r line _; do
    case $line in
      :0) compopt -o default ;;
      :*) ;;
      *) COMPREPLY+=("$line") ;;
    esac
  done < <("\${words[0]}" __complete "\${words[@]:1}" 2>/dev/null)
}
complete -F _metallb metallb
`,
  zsh: `_metallb() {
  local -a lines
  lines=("\${(@f)$("\${words[1]}" __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  compset -P '--*='
  if [[ \${lines[-1]} == :0 ]]; then _files; else compadd -- "\${(@)\${(@)lines[1,-2]}%%$'\\t'*}"; fi
}
compdef _metallb metallb
`,
} as const
