// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture: an e2e cluster set up according to third-party MetalLB guides, with a hardened speaker and node labels
 * that select where it runs.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fieldAt } from '../../lab/cluster/field.ts'
import { run } from '../../lab/command.ts'
import { readText } from '../../lab/read-text.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import {
  addressOf,
  answererOf,
  applyFile,
  kubectl,
  PATIENCE_MS,
  ready,
  type Scene,
  seen,
  untilAccepted,
} from '../../lab/whole-cluster/scene.ts'
import { Visitor } from '../../lab/whole-cluster/visitor.ts'
import { buildWholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { winnerOf } from '../../src/plan/election.ts'
import { corrected, guide } from '../cluster/guide-text.ts'

export const SYSTEM = ['-n', 'metallb-system'] as const
const MANIFEST = join(import.meta.dirname, '../../deploy/manifests/metallb-native.yaml')
const NODES = ['node-1', 'node-2', 'node-3']
const POOL = Array.from({ length: 11 }, (_, at) => `192.168.1.${240 + at}`)
/** A pool address that node-3 wins as soon as it has a speaker. */
export const ADDRESS = POOL.find((ip) => winnerOf({ candidates: NODES, ads: [], ip }) === 'node-3') ?? ''

/** The guides' DaemonSet patches, each with the DaemonSet name that it uses. */
const PATCHES = [
  ['4.11-speaker-hardened.yaml', 'metallb-speaker-hardened'],
  ['4.20-speaker-optimized.yaml', 'metallb-speaker-optimized'],
  ['1.9-speaker-affinity.yaml', ''],
] as const

/**
 * Creates the e2e cluster for the guide tests. node-3 has no speaker, because it is missing one of the labels that the
 * guides require.
 */
export async function openGuideCluster(): Promise<Scene> {
  const directory = sandboxDirectory()
  assert(directory, 'this file must be run by guides.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
  const cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`), { kind: '-debug' })
  const scene = { ...cluster, visitor: new Visitor(cluster.client) }
  await kubectl(scene, 'label', 'nodes', '--all', 'metallb.universe.tf/speaker=true')
  await kubectl(scene, 'label', 'nodes', 'node-1', 'node-2', 'metallb.io/speaker=enabled')
  const manifest = readText(MANIFEST) ?? ''
  await applyText(scene, corrected(manifest, /^ +image: \S+$/gm, '$&-debug'))
  for (const [file, name] of PATCHES)
    await patchSpeaker(scene, name === '' ? guide(file) : corrected(guide(file), name, 'speaker'))
  await ready(scene, 'deployments', 'controller', 3)
  await speakersOn(scene, 2)
  await untilAccepted(() => applyFile(scene, 'pool.yaml'))
  await applyText(scene, SERVICE)
  assert.equal(await addressOf(scene, 'shop'), ADDRESS)
  await answererOf(scene, ADDRESS)
  return scene
}

/** A Service without real backends. The tests only check which node answers ARP for its address. */
const SERVICE = `
apiVersion: v1
kind: Service
metadata: { name: shop, namespace: default, annotations: { metallb.io/loadBalancerIPs: ${ADDRESS} } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: shop-1, namespace: default, labels: { kubernetes.io/service-name: shop } }
addressType: IPv4
ports: [{ port: 80 }]
endpoints: [{ addresses: [192.168.1.100], conditions: { ready: true } }]
`

export async function applyText(scene: Scene, text: string): Promise<void> {
  await kubectl(scene, 'apply', '-f', fileOf(scene, text))
}

export async function patchSpeaker(scene: Scene, patch: string): Promise<void> {
  const how = ['--type', 'strategic', '--patch-file', fileOf(scene, patch)]
  await kubectl(scene, 'patch', 'daemonset', 'speaker', ...SYSTEM, ...how)
}

let files = 0
export function fileOf({ directory }: Scene, text: string): string {
  const file = join(directory, `given-${files++}.yaml`)
  writeFileSync(file, text)
  return file
}

/** Waits until `count` speakers are up to date and ready, and returns the names of their nodes. */
export async function speakersOn(scene: Scene, count: number): Promise<string[]> {
  const place = { path: '/apis/apps/v1/namespaces/metallb-system/daemonsets', name: 'speaker' }
  const isSettled = (object: unknown) => {
    const status = (field: string) => fieldAt(object, 'status', field)
    const isSeen = status('observedGeneration') === fieldAt(object, 'metadata', 'generation')
    return isSeen && ['numberReady', 'updatedNumberScheduled'].every((field) => status(field) === count)
  }
  await seen(scene, place, isSettled, `${count} speakers are ready`)
  const query = 'labelSelector=component=speaker'
  const { items } = await scene.server.client.list(`/api/v1/namespaces/metallb-system/pods?${query}`)
  const living = items.filter(({ metadata }) => fieldAt(metadata, 'deletionTimestamp') === undefined)
  return living.map((pod) => String(fieldAt(pod, 'spec', 'nodeName'))).toSorted()
}

/** Waits until the given node answers ARP for the Service's address. */
export async function answersFrom(scene: Scene, node: string): Promise<void> {
  await until(
    async () => ((await answererOf(scene, ADDRESS)) === node ? true : undefined),
    () => `expected ${node} to answer ARP for ${ADDRESS}`,
    PATIENCE_MS,
  )
}

const isSpeaker = (pid: string) => readText(`/proc/${pid}/cmdline`)?.split('\0').includes('speaker') ?? false

/** Returns the PID of a node's speaker, which runs in the node's network namespace. */
async function speakerProcess(node: string): Promise<string> {
  const pids = (await run(['ip', 'netns', 'pids', node])).split('\n').filter((pid) => pid !== '' && isSpeaker(pid))
  const [pid] = pids
  assert.ok(pid !== undefined && pids.length === 1, `expected exactly one speaker on ${node}`)
  return pid
}

/** Returns a field, such as `Seccomp`, from /proc/PID/status of a node's speaker (proc_pid_status(5)). */
export async function speakerStatus(node: string, field: string): Promise<string | undefined> {
  const status = readText(`/proc/${await speakerProcess(node)}/status`) ?? ''
  return new RegExp(`^${field}:\\s*(.*)$`, 'm').exec(status)?.[1]
}

/** Kills a node's speaker with SIGKILL. The kubelet then restarts it. */
export async function crashSpeaker(node: string): Promise<void> {
  process.kill(Number(await speakerProcess(node)), 'SIGKILL')
}
