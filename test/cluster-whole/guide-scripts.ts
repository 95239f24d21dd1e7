// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the shell scripts of third-party guides against an e2e cluster, on the client host and with the real kubectl.
 */
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { SEARCH_PATH } from '../../lab/command.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { PATIENCE_MS, type Scene } from '../../lab/whole-cluster/scene.ts'
import { fileOf } from './guide-cluster.ts'

export type Outcome = Readonly<{ status: number; stdout: string; stderr: string }>

/**
 * Runs a shell script on the client host until it exits. Executables in the directory `pathPrefix` override those of
 * the system.
 */
export async function runScript(scene: Scene, text: string, before = ''): Promise<Outcome> {
  const { kubectl, kubeconfig } = scene.server
  const env = {
    ...process.env,
    PATH: [before, dirname(kubectl), SEARCH_PATH].filter((one) => one !== '').join(delimiter),
    KUBECONFIG: kubeconfig,
    KUBECACHEDIR: join(scene.directory, 'kubectl-cache'),
  }
  const command = ['netns', 'exec', scene.client.name, 'bash', fileOf(scene, text)]
  const { promise, resolve } = Promise.withResolvers<Outcome>()
  execFile('ip', command, { env, timeout: PATIENCE_MS }, (error, stdout, stderr) => {
    resolve({ status: typeof error?.code === 'number' ? error.code : error ? -1 : 0, stdout, stderr })
  })
  return await promise
}

/** Address of the client host, followed by the manifests that make the speakers send it all routes as a BGP peer. */
export const CLIENT = '192.168.1.100'
export const CLIENT_ROUTES = `
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: client, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT} }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: first-pool, namespace: metallb-system }
`

/** Starts BIRD on the client host, with BGP sessions to the nodes at the given addresses. */
export async function startClientRouter(
  scene: Scene,
  nodes: readonly string[],
  extra: readonly string[] = [],
): Promise<Bird> {
  const directory = join(scene.directory, 'router')
  mkdirSync(directory)
  const router = new Bird({ host: scene.client, directory, name: 'router' })
  const neighbors = nodes.map((address) => {
    return { address, localAddress: CLIENT, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  })
  await router.start({ asn: 64_501, routerId: CLIENT, neighbors, extra })
  return router
}
