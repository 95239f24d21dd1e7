// SPDX-License-Identifier: Apache-2.0
/** Runs Traefik with its default settings on every node, and an Ingress whose backends are on every node too. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { findDynamicLoader, PAUSE_IMAGE, WEB_IMAGE } from '../../framework/cluster/images.ts'
import { retry } from '../../framework/lifecycle/fixture.ts'
import { type BenchCluster, ECHO_PORT } from './cluster.ts'

/** A Service selects either all of Traefik's Pods, or only those on the nodes that no fault hits. */
export const TRAEFIK_SELECTORS = { all: { app: 'traefik' }, survivors: { app: 'traefik', nodes: 'survivors' } }
/** The arguments with which kubectl finds each workload. */
export const TRAEFIK_WORKLOADS = ['daemonset/web', 'daemonset/traefik-victim', 'daemonset/traefik-survivors']

const INSTALLER = join(import.meta.dirname, '../../../tools/third-party/install-traefik')
const METADATA = { name: 'traefik', namespace: 'default' }
const RBAC_GROUP = 'rbac.authorization.k8s.io'
/** All Pods use one port, whose probe `bootVictim` blocks until the node has its routes. */
const STARTUP_PROBE = { tcpSocket: { port: ECHO_PORT }, periodSeconds: 1, failureThreshold: 120 }

const PERMISSIONS: readonly Manifest[] = [
  { apiVersion: 'v1', kind: 'ServiceAccount', metadata: METADATA },
  {
    apiVersion: `${RBAC_GROUP}/v1`,
    kind: 'ClusterRole',
    metadata: { name: 'traefik' },
    rules: [
      { apiGroups: [''], resources: ['configmaps', 'namespaces', 'nodes', 'secrets', 'services'] },
      { apiGroups: ['discovery.k8s.io'], resources: ['endpointslices'] },
      { apiGroups: ['networking.k8s.io'], resources: ['ingressclasses', 'ingresses'] },
    ].map(({ apiGroups, resources }) => ({ apiGroups, resources, verbs: ['get', 'list', 'watch'] })),
  },
  {
    apiVersion: `${RBAC_GROUP}/v1`,
    kind: 'ClusterRoleBinding',
    metadata: { name: 'traefik' },
    roleRef: { apiGroup: RBAC_GROUP, kind: 'ClusterRole', name: 'traefik' },
    subjects: [{ kind: 'ServiceAccount', ...METADATA }],
  },
]

const WEB_CONTAINER = {
  name: 'web',
  image: WEB_IMAGE,
  env: [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }],
  startupProbe: STARTUP_PROBE,
}
const WEB_BACKEND = { service: { name: 'web', port: { number: 80 } } }

const BACKENDS: readonly Manifest[] = [
  buildDaemonSet('web', { app: 'web' }, { containers: [WEB_CONTAINER] }),
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace: 'default' },
    spec: { selector: { app: 'web' }, ports: [{ name: 'http', port: 80, targetPort: ECHO_PORT }] },
  },
  {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata: { name: 'web', namespace: 'default' },
    spec: { rules: [{ http: { paths: [{ path: '/', pathType: 'Prefix', backend: WEB_BACKEND }] } }] },
  },
]

/** Installs Traefik's binary. It must run before the sandbox is entered, which has no network. */
export function installTraefik(): void {
  const directory = execFileSync(INSTALLER, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })
  process.env['TRAEFIK_BINARY'] = join(directory.trim(), 'traefik')
}

/** Returns Traefik, the Ingress and its backends. `victim` is the name of the node that the faults hit. */
export async function buildTraefikObjects(victim: string): Promise<readonly Manifest[]> {
  const binary = process.env['TRAEFIK_BINARY'] ?? assert.fail('Traefik was not installed')
  const loader = await findDynamicLoader()
  // The binary has over 250 MB, so the Pods mount it, and the nodes need not unpack an image each.
  const files = Object.entries({ binary, loader })
  const container = {
    name: 'traefik',
    image: PAUSE_IMAGE,
    command: [binary],
    args: [
      `--entrypoints.web.address=:${ECHO_PORT}`,
      '--providers.kubernetesingress',
      '--global.checknewversion=false',
    ],
    startupProbe: STARTUP_PROBE,
    volumeMounts: files.map(([name, mountPath]) => ({ name, mountPath, readOnly: true })),
  }
  const volumes = files.map(([name, path]) => ({ name, hostPath: { path } }))

  const daemonSets = Object.entries({ victim: 'In', survivors: 'NotIn' }).map(([nodes, operator]) => {
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator, values: [victim] }]
    const nodeAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
    }
    const pod = { serviceAccountName: 'traefik', affinity: { nodeAffinity }, containers: [container], volumes }
    return buildDaemonSet(`traefik-${nodes}`, { app: 'traefik', nodes }, pod)
  })
  return [...PERMISSIONS, ...BACKENDS, ...daemonSets]
}

/** Waits until the backend of every node has answered at each of the addresses. */
export async function waitForBackends(
  cluster: Pick<BenchCluster, 'nodes' | 'client'>,
  ips: readonly string[],
): Promise<void> {
  for (const ip of ips) {
    // Each Traefik takes the backends in turn, so one of them must get to all of them within this many requests.
    const urls = Array.from({ length: cluster.nodes.length ** 2 }, () => `http://${ip}/`)
    const curl = ['curl', '--silent', '--fail', '--fail-early', '--max-time', '2', '--noproxy', '*']
    await retry(async () => {
      const pages = await cluster.client.run([...curl, '--header', 'Connection: close', ...urls])
      for (const { name } of cluster.nodes) assert(pages.includes(name), `no backend on ${name} answers at ${ip}`)
    })
  }
}

function buildDaemonSet(name: string, labels: object, pod: object): Manifest {
  const template = { metadata: { labels }, spec: { dnsPolicy: 'Default', ...pod } }
  return {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name, namespace: 'default' },
    spec: { selector: { matchLabels: labels }, template },
  }
}
