// SPDX-License-Identifier: Apache-2.0
/** Locates kube-apiserver, etcd, kubectl and the other Kubernetes binaries, and builds them if they are missing. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { OperationalError } from '../../../src/lib/errors.ts'

const BUILD_SCRIPT = join(import.meta.dirname, '../../../tools/third-party/build-kubernetes')

/**
 * Set of Kubernetes binaries: `api` is kube-apiserver, etcd and kubectl; `node` adds kubelet, kube-proxy,
 * controller-manager and scheduler; `kubeadm` also adds kubeadm.
 */
export type KubernetesBinarySet = 'api' | 'node' | 'kubeadm'

/**
 * Returns the directory of the Kubernetes binaries. The first call on a machine builds them, which takes minutes and is
 * reported on stderr.
 */
export async function ensureKubernetesBinaries(level: KubernetesBinarySet = 'api'): Promise<string> {
  const child = spawn(BUILD_SCRIPT, [level], { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
  })

  const [code] = await once(child, 'close')
  if (code === 0) return output.trim()
  throw new OperationalError(
    { code: 'notBuilt' },
    `tools/third-party/build-kubernetes ${level} failed; see stderr for details`,
  )
}
