// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands of a runbook as an administrator would, with kubectl and the plugin, against Pods that are local
 * processes.
 */
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { extractCommands } from '../../../framework/doc-commands.ts'
import type { GuideClusterFixture } from '../guides/guide-fixture.ts'

const ROOT = join(import.meta.dirname, '../../../..')
export const RUNBOOKS_DIRECTORY = join(ROOT, 'docs/runbooks')
/** The multi-cluster runbooks, which fleet-operations.long.test.ts covers. */
export const FLEET_RUNBOOKS: ReadonlySet<string> = new Set([
  'MetalLBGlobalServiceNotServed.md',
  'MetalLBFleetPoolsOverlap.md',
  'MetalLBFleetClusterDown.md',
])

/** Values that a reader substitutes for a runbook's placeholders, such as POOL. */
type RunbookPlaceholders = Readonly<Record<string, string>>

/** Selects the commands of PAGE.md in docs/runbooks/. */
export type RunbookOptions = Readonly<{ page: string; placeholders?: RunbookPlaceholders }>

/**
 * Runs a runbook's commands and returns their combined output. If a command refers to Pods that do not exist, returns
 * only that error.
 */
export async function runRunbookCommands(
  cluster: GuideClusterFixture,
  controller: MetallbProcess,
  options: RunbookOptions,
): Promise<string> {
  const { page, placeholders = {} } = options
  const text = readFileSync(join(RUNBOOKS_DIRECTORY, `${page}.md`), 'utf8')
  const commands = extractCommands(text).map((command) => {
    return Object.entries(placeholders).reduce(
      (known, [placeholder, name]) => known.replaceAll(placeholder, name),
      command,
    )
  })
  const directory = createScratchDirectory('administrator')
  const log = controller.lines.map((line) => `${JSON.stringify(line)}\n`).join('')
  writeFileSync(join(directory, 'log'), log)
  writeFileSync(join(directory, 'kubectl'), buildKubectlWrapper(cluster.server.kubectl, directory), {
    mode: 0o755,
  })
  symlinkSync(join(ROOT, 'bin/kubectl-metallb'), join(directory, 'kubectl-metallb'))
  const script = `export KUBE_EDITOR=true PATH=$0${delimiter}$PATH\n${commands.join('\n')}`
  const { stdout, stderr } = await cluster.run(['sh', '-c', script, directory])
  const unmatched = join(directory, 'unmatched')
  return existsSync(unmatched) ? readFileSync(unmatched, 'utf8') : stdout + stderr
}

/**
 * Returns a kubectl wrapper that emulates `logs`, because there is no kubelet. The Pods that a command
 * selects or names must exist.
 */
function buildKubectlWrapper(kubectl: string, directory: string): string {
  return `#!/bin/sh
before='' isAboutPod='' pods=''
for word; do
  case $before:$word in
  -l:*) pods="-l $word" ;;
  -n:* | --namespace:* | *:-*) ;;
  *:logs) isAboutPod=yes ;;
  *) [ -z "$isAboutPod" ] || pods=\${pods:-$word} ;;
  esac
  before=$word
done
if [ -n "$pods" ] && [ -z "$(${kubectl} -n metallb-system get pods $pods -o name)" ]; then
  echo "there is no such Pod: kubectl $*" >>${directory}/unmatched
fi
case " $* " in
*" logs "*) exec tail -n 20 ${directory}/log ;;
*) exec ${kubectl} "$@" ;;
esac
`
}
