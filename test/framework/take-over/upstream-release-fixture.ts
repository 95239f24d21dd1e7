// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the stub chart that imitates an upstream MetalLB release (old-release/), and the FRR image that its Pods
 * need.
 */
import { copyFileSync, globSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { packImage } from '../cluster/images.ts'
import { run } from '../netns/run-command.ts'

export const UPSTREAM_STUB_CHART = join(import.meta.dirname, 'old-release')

/** Builds a container image with Debian's bgpd, vtysh and a shell, and returns the path of its archive. */
export async function buildFrrImage(directory: string): Promise<string> {
  const root = join(directory, 'image-frr')
  const programs = ['/bin/sh', '/bin/cat', '/bin/sleep', '/usr/bin/vtysh', '/usr/lib/frr/bgpd']
  const libraries = (await run(['ldd', ...programs])).matchAll(/(\/\S+) \(0x/g).map(([, path = '']) => path)
  const [pamPermit = ''] = globSync('/lib/*/security/pam_permit.so') // Debian's vtysh requires PAM.
  for (const path of new Set([...programs, ...libraries, pamPermit])) {
    const destination = join(root, path)
    mkdirSync(dirname(destination), { recursive: true })
    copyFileSync(path, destination)
  }
  for (const folder of ['run', 'var/run/frr', 'etc/pam.d', 'tmp', 'var/tmp/frr', 'etc/frr']) {
    mkdirSync(join(root, folder), { recursive: true })
  }
  writeFileSync(join(root, 'etc/frr/vtysh.conf'), '')
  writeFileSync(join(root, 'etc/pam.d/frr'), `auth required ${pamPermit}\naccount required ${pamPermit}\n`)
  writeFileSync(join(root, 'etc/passwd'), 'root:x:0:0::/:\nfrr:x:100:100::/:\n')
  writeFileSync(join(root, 'etc/group'), 'root:x:0:\nfrr:x:100:\nfrrvty:x:101:\n')
  return packImage(root, 'localhost/metallb-lab/frr:1', '/usr/lib/frr/bgpd')
}
