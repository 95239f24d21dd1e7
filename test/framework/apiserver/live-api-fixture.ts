// SPDX-License-Identifier: Apache-2.0
/** Creates the controllers' Pods and endpoints for live-api.long.test.ts, and runs its clients and backends. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { runIp } from '../netns/network-namespace.ts'
import { applyManifests } from './apply-manifests.ts'
import { LAUNCHER } from './metallb-process.ts'
import { API_SERVER_ADDRESS, type MemberlistFixture } from './speaker-memberlist-fixture.ts'

const namespace = 'metallb-system'
export const PORTS = { leader: 9121, follower: 9122, recorder: 9120 }

const children: ChildProcess[] = []

export async function createControllerPod({ server }: MemberlistFixture, name: keyof typeof PORTS): Promise<void> {
  const containers = [
    { name: 'controller', image: 'none', ports: [{ name: 'metricshttps', containerPort: PORTS[name] }] },
  ]
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace }, spec: { containers } }
  await server.client.create(pod)
  await server.client.patchStatus(pod, {
    phase: 'Running',
    podIP: API_SERVER_ADDRESS,
    podIPs: [{ ip: API_SERVER_ADDRESS }],
  })
}

/** Writes the endpoints of the controller's Service. The proxy reads Endpoints or EndpointSlices, depending on its version. */
export async function routeServiceTo({ server }: MemberlistFixture, name: keyof typeof PORTS | null): Promise<void> {
  const targetRef = { kind: 'Pod', namespace, name }
  const ports = [{ name: 'metricshttps', port: PORTS[name ?? 'leader'] }]
  const metadata = { name: 'controller', namespace, labels: { 'kubernetes.io/service-name': 'controller' } }
  const endpoints = name ? [{ addresses: [API_SERVER_ADDRESS], targetRef, conditions: { ready: true } }] : []
  const subsets = name ? [{ addresses: [{ ip: API_SERVER_ADDRESS, targetRef }], ports }] : []
  await applyManifests(server.client, [
    { apiVersion: 'v1', kind: 'Endpoints', metadata, subsets },
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, addressType: 'IPv4', endpoints, ports },
  ])
}

export type Target = Readonly<{ host: string; port: number; path: string }>

/** Sends a request with a token directly, as any Pod can, and returns the HTTP status. */
export function getStatus(target: Target, token: string): Promise<number | undefined> {
  const headers = token === '' ? {} : { 'x-metallb-token': token, authorization: `Bearer ${token}` }
  return new Promise((resolve, reject) => {
    request({ ...target, headers, rejectUnauthorized: false, agent: false }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on('error', reject)
      .end()
  })
}

export function spawnCli(args: readonly string[]) {
  const child = spawn(LAUNCHER, [...args, '--metallb-namespace', namespace], { stdio: ['ignore', 'pipe', 'pipe'] })
  children.push(child)
  return child
}

export async function runCli(...args: readonly string[]): Promise<{ status: number | null; out: string; err: string }> {
  const child = spawnCli(args)
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  return { status: child.exitCode, out, err }
}

/** Starts a TCP server for an IPv4 address on a node, as a substitute for Pods behind kube-proxy. */
export async function startBackend(node: string, address: string): Promise<void> {
  const within = ['netns', 'exec', node]
  runIp(...within, 'sysctl', '-qw', 'net.ipv4.conf.all.arp_ignore=1')
  runIp(...within, 'ip', 'address', 'add', `${address}/32`, 'dev', 'lo')
  const server = `require('net').createServer((socket) => socket.on('error', () => {})).listen(80, '${address}', () => console.log('ready'))`
  const child = spawn('ip', [...within, process.execPath, '-e', server], { stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  await once(child.stdout, 'data')
}

/** Stops the processes of `spawnCli` and `startBackend`. */
export function stopChildren(): void {
  for (const child of children) child.kill()
}
