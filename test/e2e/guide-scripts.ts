// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the shell scripts of third-party guides against an e2e cluster, on the client host and with the real kubectl.
 */
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import type { E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import { E2E_TIMEOUT_MS } from '../framework/cluster/e2e-fixture.ts'
import { SEARCH_PATH } from '../framework/netns/run-command.ts'
import { BirdRouter } from '../framework/routers/bird.ts'
import { writeTempYaml } from './guide-cluster-fixture.ts'

export type ScriptResult = Readonly<{ status: number; stdout: string; stderr: string }>

/**
 * Runs a shell script on the client host until it exits. Executables in the directory `pathPrefix` override those of
 * the system.
 */
export async function runGuideScript(fixture: E2eCluster, text: string, pathPrefix = ''): Promise<ScriptResult> {
  const { kubectl, kubeconfig } = fixture.server
  const env = {
    ...process.env,
    PATH: [pathPrefix, dirname(kubectl), SEARCH_PATH].filter((item) => item !== '').join(delimiter),
    KUBECONFIG: kubeconfig,
    KUBECACHEDIR: join(fixture.directory, 'kubectl-cache'),
  }
  const command = ['netns', 'exec', fixture.client.name, 'bash', writeTempYaml(fixture, text)]
  const { promise, resolve } = Promise.withResolvers<ScriptResult>()
  execFile('ip', command, { env, timeout: E2E_TIMEOUT_MS }, (error, stdout, stderr) => {
    resolve({ status: typeof error?.code === 'number' ? error.code : error ? -1 : 0, stdout, stderr })
  })
  return await promise
}

/** Address of the client host, followed by the manifests that make the speakers send it all routes as a BGP peer. */
export const CLIENT_IP = '192.168.1.100'
export const CLIENT_BGP_MANIFESTS = `
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: client, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT_IP} }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: first-pool, namespace: metallb-system }
`

/** Starts BIRD on the client host, with BGP sessions to the nodes at the given addresses. */
export async function startClientRouter(
  fixture: E2eCluster,
  nodes: readonly string[],
  extra: readonly string[] = [],
): Promise<BirdRouter> {
  const directory = join(fixture.directory, 'router')
  mkdirSync(directory)
  const router = new BirdRouter({ host: fixture.client, directory, name: 'router' })
  const neighbors = nodes.map((address) => {
    return { address, localAddress: CLIENT_IP, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  })
  await router.start({ asn: 64_501, routerId: CLIENT_IP, neighbors, extra })
  return router
}
