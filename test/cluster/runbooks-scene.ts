// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands of a runbook as an administrator would, with kubectl and the plugin, against Pods that are local
 * processes.
 */
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { commandsOf } from '../rules/commands.ts'
import type { GuideWorld } from './guide-world.ts'

const ROOT = join(import.meta.dirname, '../..')
export const RUNBOOKS = join(ROOT, 'docs/runbooks')
/** The multi-cluster runbooks, which fleet-operations.long.test.ts covers. */
export const OF_FLEET: ReadonlySet<string> = new Set([
  'MetalLBGlobalServiceNotServed.md',
  'MetalLBFleetPoolsOverlap.md',
  'MetalLBFleetClusterDown.md',
])

/** The controller process that runbook commands query, and the directory of its admin socket. */
export type Controller = Readonly<{ program: ClusterProgram; runDirectory: string }>

/** Values that a reader substitutes for a runbook's placeholders, such as POOL. */
export type Names = Readonly<Record<string, string>>

const PLUGIN = 'kubectl metallb '
const PLAIN = /^`(kubectl exec .* -- metallb .*)`$/m

/**
 * Selects the commands of docs/runbooks/PAGE.md. With `isWithoutPlugin`, the plugin is not installed and the
 * alternative command is used.
 */
export type Page = Readonly<{ page: string; isPlain?: boolean; names?: Names }>

/**
 * Runs a runbook's commands and returns their combined output. If a command refers to Pods that do not exist, returns
 * only that error.
 */
export async function followed(world: GuideWorld, controller: Controller, followedPage: Page): Promise<string> {
  const { page, isPlain = false, names = {} } = followedPage
  const text = readFileSync(join(RUNBOOKS, `${page}.md`), 'utf8')
  const plain = PLAIN.exec(text)?.[1] ?? ''
  const typed = commandsOf(text).map((command) => (isPlain && command.startsWith(PLUGIN) ? plain : command))
  const commands = typed.map((command) => {
    return Object.entries(names).reduce((known, [word, name]) => known.replaceAll(word, name), command)
  })
  const directory = scratchDirectory('administrator')
  const log = controller.program.lines.map((line) => `${JSON.stringify(line)}\n`).join('')
  writeFileSync(join(directory, 'log'), log)
  writeFileSync(join(directory, 'kubectl'), standIn(world.server.kubectl, directory, controller), { mode: 0o755 })
  if (!isPlain) copyFileSync(join(ROOT, 'bin/kubectl-metallb'), join(directory, 'kubectl-metallb'))
  const script = `export KUBE_EDITOR=true PATH=$0${delimiter}$PATH\n${commands.join('\n')}`
  const { stdout, stderr } = await world.run(['sh', '-c', script, directory])
  const unmatched = join(directory, 'unmatched')
  return existsSync(unmatched) ? readFileSync(unmatched, 'utf8') : stdout + stderr
}

/**
 * Returns a kubectl wrapper that emulates `exec` and `logs`, because there is no kubelet. The Pods that a command
 * selects or names must exist.
 */
function standIn(kubectl: string, directory: string, { runDirectory }: Controller): string {
  return `#!/bin/sh
before='' isAboutPod='' pods=''
for word; do
  case $before:$word in
  -l:*) pods="-l $word" ;;
  -n:* | --namespace:* | *:-*) ;;
  *:exec | *:logs) isAboutPod=yes ;;
  *) [ -z "$isAboutPod" ] || pods=\${pods:-$word} ;;
  esac
  before=$word
done
if [ -n "$pods" ] && [ -z "$(${kubectl} -n metallb-system get pods $pods -o name)" ]; then
  echo "there is no such Pod: kubectl $*" >>${directory}/unmatched
fi
case " $* " in
*" exec "*)
  while [ "$1" != -- ]; do shift; done
  shift 2
  exec ${LAUNCHER} "$@" --run-dir ${runDirectory} ;;
*" logs "*) exec tail -n 20 ${directory}/log ;;
*) exec ${kubectl} "$@" ;;
esac
`
}
