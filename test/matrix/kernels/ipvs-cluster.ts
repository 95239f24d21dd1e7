// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for ipvs-cases.ts: three nodes with kube-proxy, a speaker and a Pod each. The API server, the EndpointSlice
 * controller and our controller are the real programs. This file does the work of the kubelets, which an emulator is too
 * slow for.
 */
import { join } from 'node:path'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { ensureKubernetesBinaries } from '../../framework/apiserver/kubernetes-binaries.ts'
import { buildMetallbObject, buildNamespace, createNode } from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { buildSpeakerPod, SPEAKER_LABEL_SELECTOR } from '../../framework/apiserver/speaker-memberlist-fixture.ts'
import { buildWorkloadPod } from '../../framework/builders/workloads.ts'
import {
  API_SERVER_ADDRESS,
  createNetwork,
  formatAddresses,
  formatNodeAddresses,
  POD_CIDRS,
  runIn,
} from '../../framework/load-balancing/network.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

type Speaker = Readonly<{ pod: Manifest; process: LoggedProcess; runDirectory: string }>

export const NODES = [1, 2, 3] as const
export const POD_LABELS = { app: 'web' }

const ROOT = join(import.meta.dirname, '../../..')
const METALLB = ['env', `METALLB_NODE=${process.execPath}`, `METALLB_NAMESPACE=${NAMESPACE}`, `${ROOT}/dist/metallb`]
const CONFIGURATION_STATES = `/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}/configurationstates`
const POLLING = { timeoutMs: 300_000, intervalMs: 1000 }
const READY_CONDITIONS = ['Ready', 'ContainersReady'].map((type) => ({ type, status: 'True' }))
/** A machine without IPVS can run the cases in another mode. */
const PROXY_MODE = process.env['METALLB_PROXY_MODE'] ?? 'ipvs'

await createNetwork()
export const server = await startApiServer({ address: API_SERVER_ADDRESS })
const binaries = await ensureKubernetesBinaries('node')
const kubeconfigFlag = `--kubeconfig=${server.kubeconfig}`
const logDirectory = createScratchDirectory('logs')
const processes: LoggedProcess[] = []
const speakers = new Map<number, Speaker>()

/** Starts all programs. They start one after the other, so that none of them misses a deadline in the emulator. */
export async function startCluster(): Promise<void> {
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace(), buildMetallbObject('L2Advertisement', 'lan', {})])

  for (const node of NODES) {
    await createNode(server.client, `node-${node}`, { address: formatNodeAddresses(node)[0] })
    await startWorkloadPod(node)
    await startKubeProxy(node)
  }

  const managerFlags = [kubeconfigFlag, '--controllers=endpointslice', '--leader-elect=false', '--secure-port=0']
  start('controller-manager', [join(binaries, 'kube-controller-manager'), ...managerFlags])

  for (const node of NODES) await finishStartup(node, await launchSpeaker(node, 'old'))

  const flags = ['--dead-node-port=7946', '--secure-port=9120', '--webhook-mode=disabled']
  const runDirectoryFlag = `--run-dir=${createScratchDirectory('controller')}`
  const controller = start('controller', [...METALLB, 'controller', kubeconfigFlag, runDirectoryFlag, ...flags])
  await controller.waitForLog('"msg":"ready"', POLLING.timeoutMs)
}

/** Replaces a node's speaker as a DaemonSet with `maxSurge` does. The old Pod is deleted once the new one has started. */
export async function replaceSpeaker(node: number): Promise<void> {
  const old = speakers.get(node)
  if (!old) throw new Error(`node-${node} has no speaker`)

  const speaker = await launchSpeaker(node, 'new')
  await speaker.process.waitForLog('standing by', POLLING.timeoutMs)
  const startupProbe = [...METALLB, 'speaker', '--memberlist-debug', `--run-dir=${speaker.runDirectory}`]
  await waitFor(`the startup probe on node-${node}`, () => run(startupProbe).then(Boolean, () => false))

  // Without a kubelet, a deleted Pod stays until it is deleted without a grace period.
  const path = `/api/v1/namespaces/${NAMESPACE}/pods/${old.pod.metadata.name}`
  await server.client.send('DELETE', path)
  old.process.signal('SIGTERM')
  await old.process.waitForExit()
  await server.client.send('DELETE', `${path}?gracePeriodSeconds=0`)

  // The garbage collector would delete what the old Pod owns.
  await server.client.send('DELETE', `${CONFIGURATION_STATES}/speaker-node-${node}`)

  await finishStartup(node, speaker)
}

/** Disconnects a node without a loss of carrier, and kills its programs. */
export async function cutPower(node: number): Promise<void> {
  await run(['ip', 'link', 'set', `lan-node-${node}`, 'nomaster'])
  for (const child of processes) if (child.name.startsWith(`node-${node}-`)) child.signal('SIGKILL')
}

/** Waits until `check` resolves to true. A timeout prints the end of each program's log. */
export async function waitFor(what: string, check: () => Promise<boolean> | boolean): Promise<void> {
  const describeFailure = () => `timed out waiting for ${what}\n${formatLogTails()}`
  await pollUntil(async () => (await check()) || undefined, describeFailure, POLLING)
}

/** Returns the end of each program's log. */
export function formatLogTails(): string {
  return processes.flatMap(({ name, log }) => [name, ...log.split('\n').slice(-20)]).join('\n')
}

function start(name: string, command: readonly string[], host?: string): LoggedProcess {
  const enter = host ? ['ip', 'netns', 'exec', host] : []
  const child = new LoggedProcess({ name, command: [...enter, ...command] }, logDirectory)
  processes.push(child)
  return child
}

async function startWorkloadPod(node: number): Promise<void> {
  const [name, [ip]] = [`web-${node}`, formatAddresses(node, 1)]
  const program = join(ROOT, 'test/framework/load-balancing/pods.ts')
  const child = start(`node-${node}-pod`, [process.execPath, program, `${name}=${ip}`], `pods-${node}`)
  await child.waitForLog('ready', POLLING.timeoutMs)

  const { metadata, spec } = buildWorkloadPod(name, `node-${node}`)
  const { uid: _uid, ...rest } = metadata
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { ...rest, labels: POD_LABELS }, spec }
  await server.client.create(pod)
  await server.client.patchStatus(pod, { phase: 'Running', podIP: ip, conditions: READY_CONDITIONS })
}

async function startKubeProxy(node: number): Promise<void> {
  // This loads the module nf_conntrack, whose sysctls kube-proxy sets.
  await runIn(`node-${node}`, 'conntrack -F')

  const flags = [
    kubeconfigFlag,
    `--hostname-override=node-${node}`,
    `--proxy-mode=${PROXY_MODE}`,
    '--ipvs-strict-arp',
    `--cluster-cidr=${POD_CIDRS}`,
    '--conntrack-max-per-core=0', // Only the host's network namespace can set this limit.
  ]
  const child = start(`node-${node}-kube-proxy`, [join(binaries, 'kube-proxy'), ...flags], `node-${node}`)
  await child.waitForLog('Caches are synced', POLLING.timeoutMs)
}

async function launchSpeaker(node: number, revision: string): Promise<Speaker> {
  const [host, [address]] = [`node-${node}`, formatNodeAddresses(node)]
  const template = buildSpeakerPod(host)
  const name = `speaker-${revision}-${node}`
  const labels = { ...template.metadata.labels, 'controller-revision-hash': revision }
  const pod = { ...template, metadata: { ...template.metadata, name, labels } }
  await server.client.create(pod)
  await server.client.patchStatus(pod, { phase: 'Running', podIP: address })

  const runDirectory = createScratchDirectory(name)
  const flags = [
    kubeconfigFlag,
    `--node-name=${host}`,
    `--run-dir=${runDirectory}`,
    `--ml-bindaddr=${address}`,
    `--ml-labels=${SPEAKER_LABEL_SELECTOR}`,
    '--secure-port=9120',
    '--handover',
    '--data-path-probes=false',
    // The emulator stalls a speaker for longer than the default timers tolerate.
    '--ml-wan-config',
    '--l2-bfd-interval=0',
  ]
  const command = ['env', `METALLB_POD_NAME=${name}`, ...METALLB, 'speaker', ...flags]
  return { pod, runDirectory, process: start(`${host}-speaker-${revision}`, command, host) }
}

async function finishStartup(node: number, speaker: Speaker): Promise<void> {
  await speaker.process.waitForLog('"msg":"ready"', POLLING.timeoutMs)
  await server.client.patchStatus(speaker.pod, { conditions: READY_CONDITIONS })
  speakers.set(node, speaker)
}
