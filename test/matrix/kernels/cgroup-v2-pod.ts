// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the controller's image on one node, which it creates and cleans up as `make cluster-demo` does. When the Pod is
 * ready, it prints a `PodReport` as one line of JSON, and keeps running until Ctrl-C. KUBELET names the kubelet's binary.
 *
 * The Pod is a static one, because a control plane would take minutes to start in an emulator.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { prepareHost } from '../../../demo/cluster/prepare-host.ts'
import { runDemo } from '../../../demo/run-demo.ts'
import { LOCAL_REPOSITORY, VERSION } from '../../../tools/build/images.ts'
import { readCgroupWorkingSetMb } from '../../framework/apiserver/cgroup-limits.ts'
import { ClusterNode } from '../../framework/cluster/cluster-node.ts'
import { buildClusterNetwork, detectSnapshotter, prepareNode } from '../../framework/cluster/e2e-cluster.ts'
import { findPodMemoryCgroup, isolateHostFiles, listCgroupPids } from '../../framework/cluster/host-isolation.ts'
import { buildTestImages } from '../../framework/cluster/images.ts'
import { renderKubeletConfig } from '../../framework/cluster/node-config.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

/** What the helpers of the tests with kubelets find out about the ready Pod. */
export type PodReport = Readonly<{ cgroup: string; workingSetMb: number; executables: readonly string[] }>

type PodList = Readonly<{
  items: readonly { metadata: { uid: string }; status: { conditions?: readonly { type: string; status: string }[] } }[]
}>

const IMAGE_ARCHIVE = join(import.meta.dirname, '../../../build/image/controller.tar')
const READ_ONLY_PORT = 10_255
const HEALTH_PORT = 17_472
const READY_POLLING = { timeoutMs: 200_000, intervalMs: 1000 }

/** The controller with the chart's security context, and with a directory in place of the API server. */
const POD = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'controller' },
  spec: {
    securityContext: { runAsUser: 65_534, runAsGroup: 65_534, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [
      {
        name: 'controller',
        image: `${LOCAL_REPOSITORY}/controller:${VERSION}`,
        imagePullPolicy: 'Never',
        args: ['--manifests=/manifests', `--health-probe-port=${HEALTH_PORT}`],
        readinessProbe: { httpGet: { path: '/readyz', port: HEALTH_PORT }, periodSeconds: 2, timeoutSeconds: 10 },
        resources: { requests: { cpu: '20m' }, limits: { memory: '256Mi' } },
        securityContext: {
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ['ALL'] },
        },
        volumeMounts: [
          { name: 'manifests', mountPath: '/manifests' },
          { name: 'run', mountPath: '/run/metallb' },
        ],
      },
    ],
    volumes: [
      { name: 'manifests', emptyDir: {} },
      { name: 'run', emptyDir: { medium: 'Memory' } },
    ],
  },
}

async function startNode(directory: string): Promise<ClusterNode> {
  await isolateHostFiles(directory)
  const { hosts } = await buildClusterNetwork([1])
  const config = { ...prepareNode(directory, 1), snapshotter: await detectSnapshotter(directory) }

  // These tools are for a kubelet and a kube-proxy that have an API server.
  const tools = { components: '', kubeletConfig: '', proxyConfig: '' }
  const node = new ClusterNode(hosts[0] ?? assert.fail('the network has no node'), config, tools)
  await node.startContainers([...(await buildTestImages(directory)), IMAGE_ARCHIVE])
  return node
}

function startStandaloneKubelet(node: ClusterNode): void {
  const { directory } = node.config
  writeFileSync(join(directory, 'kubelet.json'), renderKubeletConfig(node.config))
  mkdirSync(join(directory, 'pods'))
  writeFileSync(join(directory, 'pods/controller.json'), JSON.stringify(POD))

  node.start('kubelet', [
    process.env['KUBELET'] ?? assert.fail('KUBELET must name the binary of the kubelet'),
    `--config=${directory}/kubelet.json`,
    `--root-dir=${directory}/kubelet`,
    `--cert-dir=${directory}/kubelet-pki`,
    `--pod-manifest-path=${directory}/pods`,
    `--read-only-port=${READ_ONLY_PORT}`,
    `--hostname-override=${node.name}`,
    `--node-ip=${node.address}`,
  ])
}

/** Returns the UID of the Pod if the kubelet reports it as ready. */
async function findReadyPod(node: ClusterNode): Promise<string | undefined> {
  const response = await fetch(`http://${node.address}:${READ_ONLY_PORT}/pods`).catch(() => undefined)
  if (!response?.ok) return undefined

  const { items }: Partial<PodList> = JSON.parse(await response.text())
  const ready = items?.find(({ status }) =>
    status.conditions?.some((it) => it.type === 'Ready' && it.status === 'True'),
  )
  return ready?.metadata.uid
}

async function runPod(directory: string): Promise<never> {
  const node = await startNode(directory)
  startStandaloneKubelet(node)
  const uid = await pollUntil(
    () => findReadyPod(node),
    () => `the Pod is not ready\n${node.describe()}`,
    READY_POLLING,
  )

  const cgroup = findPodMemoryCgroup(node.config.cgroup, uid) ?? assert.fail(`the Pod ${uid} has no cgroup`)
  const executables = listCgroupPids(node.config.cgroup).map((pid) => basename(readlinkSync(`/proc/${pid}/exe`)))
  const report: PodReport = { cgroup, workingSetMb: readCgroupWorkingSetMb(cgroup), executables }
  process.stdout.write(`${JSON.stringify(report)}\n`)

  return await new Promise<never>(() => {})
}

await runDemo({
  script: import.meta.filename,
  usage: 'usage: KUBELET=FILE node cgroup-v2-pod.ts',
  parseOptions: () => ({}),
  prepare: prepareHost,
  run: runPod,
})
