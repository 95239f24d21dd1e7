// SPDX-License-Identifier: Apache-2.0
/**
 * Builds three machines that are ready for `kubeadm init` and `kubeadm join`, and a client, on the network of the e2e
 * cluster. Nothing can be pulled in the sandbox, so the images of the control plane are packed from the local binaries.
 */
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, delimiter, dirname, join } from 'node:path'
import { ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import { ensureKubernetesBinaries } from '../apiserver/kubernetes-binaries.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { run, SEARCH_PATH } from '../netns/run-command.ts'
import { buildClusterNetwork, detectSnapshotter, prepareNode } from './e2e-cluster.ts'
import { isolateHostFiles } from './host-isolation.ts'
import { findDynamicLoader, PAUSE_IMAGE, packImage, prepareImageArchives } from './images.ts'
import { KubeadmNode } from './kubeadm-node.ts'

export type KubeadmMachines = Readonly<{
  nodes: readonly KubeadmNode[]
  client: NetnsHost
  /** The PATH of an administrator, with kubeadm, kubectl and its plugin, metallb, helm and sudo. */
  searchPath: string
}>

const BIN = join(import.meta.dirname, '../../../bin')
const STATIC_PODS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler']

/** Must run inside a sandbox, with `directory` as its run directory. */
export async function buildKubeadmMachines(directory: string): Promise<KubeadmMachines> {
  await isolateHostFiles(directory)
  const { client, hosts } = await buildClusterNetwork()

  const components = await ensureKubernetesBinaries('kubeadm')
  const kubeadm = join(components, 'kubeadm')
  const version = (await run([kubeadm, 'version', '--output=short'])).trim()
  const images = (await run([kubeadm, 'config', 'images', 'list', `--kubernetes-version=${version}`])).split('\n')
  const findImage = (name: string) => images.find((image) => image.includes(`/${name}:`)) ?? name

  const loader = await findDynamicLoader()
  const archives = [
    ...(await prepareImageArchives(directory, '')),
    ...STATIC_PODS.map((name) => packComponent(directory, { binary: join(components, name), loader }, findImage(name))),
  ]

  const snapshotter = await detectSnapshotter(directory)
  const tools = {
    components,
    kubeletConfig: '/etc/kubernetes/kubelet.conf',
    proxyConfig: '/etc/kubernetes/admin.conf',
  }
  const nodes = hosts.map(
    (host, index) => new KubeadmNode(host, { ...prepareNode(directory, index + 1), snapshotter }, tools),
  )
  await Promise.all(
    nodes.map(async (node) => {
      await node.boot(archives, join(components, 'kubelet'))
      await node.runCtr('images', 'tag', PAUSE_IMAGE, findImage('pause'))
    }),
  )

  const commands = writeCommands(join(directory, 'admin-bin'), kubeadm, version)
  return { nodes, client, searchPath: [commands, components, dirname(ensureHelmBinary()), SEARCH_PATH].join(delimiter) }
}

function packComponent(
  directory: string,
  { binary, loader }: Readonly<{ binary: string; loader: string }>,
  tag: string,
): string {
  const name = basename(binary)
  const files = join(directory, `image-${name}`)

  mkdirSync(join(files, 'usr/bin'), { recursive: true })
  copyFileSync(binary, join(files, 'usr/bin', name))
  mkdirSync(join(files, dirname(loader)), { recursive: true })
  copyFileSync(loader, join(files, loader))

  return packImage(files, tag, `/usr/bin/${name}`)
}

/**
 * Writes the commands that the administrator types. `kubeadm` adds the flags that the sandbox needs: it has no internet
 * and no images of the add-ons, and the SystemVerification check reads the kernel's configuration, which a container or
 * a micro VM may lack. All other preflight checks apply.
 */
function writeCommands(folder: string, kubeadm: string, version: string): string {
  mkdirSync(folder)
  for (const name of ['metallb', 'kubectl-metallb']) symlinkSync(join(BIN, name), join(folder, name))

  const ignore = '--ignore-preflight-errors=SystemVerification'
  const scripts = {
    sudo: 'exec "$@"',
    kubeadm: `case $1 in
      init) set -- "$@" ${ignore} --kubernetes-version=${version} --skip-phases=addon/coredns,addon/kube-proxy ;;
      join) set -- "$@" ${ignore} ;;
    esac
    exec ${kubeadm} "$@"`,
  }

  for (const [name, text] of Object.entries(scripts)) {
    writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  }
  return folder
}
