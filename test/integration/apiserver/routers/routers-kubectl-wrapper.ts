// SPDX-License-Identifier: Apache-2.0
/**
 * Wraps kubectl for a cluster without kubelets. The wrapper emulates `logs` and `exec` for Pods that are local
 * processes, and passes all other commands to the real kubectl.
 */
import { chmodSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import type { CommandResult } from '../guides/guide-fixture.ts'
import { type HostName, NODE_NAMES, type NodeName, type RoutersFixture } from './routers-fixture.ts'

/**
 * Runs a script on a host as a user would, with a snapshot of the current logs. `exec` in a speaker Pod runs on the
 * node `speaker`.
 */
export async function runGuideScript(
  fixture: RoutersFixture,
  { host, text, speaker = 'node-1' }: { host: HostName; text: string; speaker?: NodeName },
): Promise<CommandResult> {
  const directory = createScratchDirectory('kubectl-stand-in')
  writeLog(join(directory, 'controller.log'), fixture.controller)
  for (const node of NODE_NAMES) writeLog(join(directory, `speaker-${node}.log`), fixture.speaker(node))
  const { kubectl } = fixture.cluster.server
  const podCommands = {
    speaker: fixture.buildPodCommand(speaker, 'vtysh'),
    controller: fixture.buildPodCommand('controller', 'vtysh'),
  }
  writeFileSync(join(directory, 'kubectl'), buildKubectlWrapper(directory, kubectl, podCommands))
  writeFileSync(join(directory, 'script'), text)
  chmodSync(join(directory, 'kubectl'), 0o755)
  const within = ['ip', 'netns', 'exec', host, 'bash', '-c', `PATH=$0${delimiter}$PATH exec bash "$0/script"`]
  return await fixture.cluster.run([...within, directory])
}

function writeLog(file: string, { lines }: MetallbProcess): void {
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
}

type PodCommands = Readonly<{ speaker: readonly string[]; controller: readonly string[] }>

/** Returns the wrapper script. Its `logs` prints the last ten lines of each selected Pod unless --tail is given. */
function buildKubectlWrapper(directory: string, kubectl: string, { speaker, controller }: PodCommands): string {
  return `#!/bin/bash
case " $* " in *controller*) which=controller ;; *) which=speaker ;; esac
case "$1" in
logs)
  tail=10
  for word in "$@"; do case "$word" in --tail=*) tail=\${word#--tail=} ;; esac; done
  exec tail -q -n "$tail" ${directory}/$which*.log ;;
exec)
  while [ "$1" != -- ]; do shift; done
  shift
  [ "$1" = vtysh ] || exit 127
  shift
  case $which in
  controller) exec ${controller.join(' ')} "$@" ;;
  *) exec ${speaker.join(' ')} "$@" ;;
  esac ;;
*) exec ${kubectl} "$@" ;;
esac
`
}
