// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make cluster-demo`: runs the container images on a real cluster and verifies them from a client.
 * Exits with 0 only if every step passes.
 */
import { basename } from 'node:path'
import { parseArgs } from 'node:util'
import { reasonOf } from '../../src/lib/fault.ts'
import { play, type Tell, teller } from '../play.ts'
import { runDemo } from '../run-demo.ts'
import { RUN_PREFIX } from '../run-directory.ts'
import { reportOutcome } from '../sandbox.ts'
import { table } from '../table.ts'
import { CLUSTER_STORY, HARMLESS_STEPS } from './cluster-story.ts'
import { removeCgroups } from './machine.ts'
import { kubectl, type Scene } from './scene.ts'
import { Visitor } from './visitor.ts'
import { buildWholeCluster } from './whole-cluster.ts'

const USAGE = `usage: lab/whole-cluster/demo.ts [--keep]
  --keep    switch off no node and delete no Service, and leave the cluster running until Ctrl-C`

function readOptions(): Readonly<{ keep: boolean }> {
  return parseArgs({ options: { keep: { type: 'boolean', default: false } } }).values
}

/**
 * Checks for root and arranges cgroup cleanup. Cgroups outlive the sandbox, so those of killed runs are removed too.
 */
function prepare(): string | undefined {
  if (process.getuid?.() !== 0) {
    return 'A cluster with kubelets needs root: control groups and mounts are not for ordinary users.'
  }
  removeCgroups()
  process.on('exit', () => removeCgroups(`${RUN_PREFIX}${process.pid}`))
  return undefined
}

async function perform(directory: string, { keep }: Readonly<{ keep: boolean }>): Promise<number> {
  const tell = teller()
  tell('a control plane, three nodes with containerd, kubelet and kube-proxy, and a client, in namespaces of their own')
  const cluster = await buildWholeCluster(directory, tell)
  tell('all nodes are Ready')
  const scene = { ...cluster, visitor: new Visitor(cluster.client) }
  const rows = await play(keep ? HARMLESS_STEPS : CLUSTER_STORY, scene, tell)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${table(rows)}\n`)
  if (!ok) await explain(scene, tell)
  if (keep) await stay(scene, ok)
  if (!ok) process.stdout.write('\nWith --keep the cluster stays, to look around.\n')
  return ok ? 0 : 1
}

/** Prints nodes, Pods, Services, events and component logs after a failed step. */
async function explain(scene: Scene, tell: Tell): Promise<void> {
  const questions = [
    ['get', 'nodes,pods,services', '-A', '-o', 'wide'],
    ['get', 'events', '-A', '--sort-by=.lastTimestamp'],
    ['-n', 'metallb-system', 'logs', '-l', 'component=controller', '--prefix', '--tail=15', '--ignore-errors'],
    ['-n', 'metallb-system', 'logs', '-l', 'component=speaker', '--prefix', '--tail=15', '--ignore-errors'],
  ]
  for (const question of questions) {
    const answer = await kubectl(scene, ...question).catch((error: unknown) => reasonOf(error))
    tell(`kubectl ${question.join(' ')}\n${answer.trimEnd().split('\n').slice(-60).join('\n')}\n`)
  }
}

/** Prints instructions for exploring the cluster and blocks until the sandbox is stopped. */
async function stay({ directory, server, visitor }: Scene, ok: boolean): Promise<never> {
  visitor.stop()
  reportOutcome(ok ? 0 : 1)
  const enter = `lab/enter ${basename(directory)} client`
  process.stdout.write(`
It keeps running until Ctrl-C. The logs are in ${directory}. In another terminal, to look around from the client:
  ${enter} ${server.kubectl} --kubeconfig ${server.kubeconfig} get pods -A -o wide
  ${enter} curl -s http://192.168.1.240/
`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, readOptions, prepare, perform })
