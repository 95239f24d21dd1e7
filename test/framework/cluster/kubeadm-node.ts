// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a machine on which kubeadm can create a node. kubeadm and its static Pods use fixed paths, so the machine has
 * its own /etc, /run, /var/lib, /var/log and host name, in addition to the network namespace of a `ClusterNode`.
 */
import { globSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManagedChildProcess } from '../apiserver/child-process.ts'
import { pollUntil } from '../netns/poll.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { run } from '../netns/run-command.ts'
import { ClusterNode } from './cluster-node.ts'
import { renderKubeletConfig } from './node-config.ts'

const BOOT_TIMEOUT_MS = 30_000
const POD_LOG_TAIL_LINES = 8
/** Directories in which kubeadm, the kubelet or a hostPath volume would otherwise create files on the real machine. */
const PRIVATE_DIRECTORIES = ['/run', '/var/lib', '/var/log', '/usr/libexec', '/usr/local/share']

export class KubeadmNode extends ClusterNode {
  #namespaceHolder: ManagedChildProcess | undefined

  override get enterCommand(): readonly string[] {
    return ['nsenter', `--target=${this.#namespaceHolder?.pid}`, '--mount', '--net', '--uts']
  }

  /** Creates the namespaces, starts containerd with the images, and starts the kubelet once kubeadm configures it. */
  async boot(archives: readonly string[], kubelet: string): Promise<void> {
    const { directory } = this.config
    for (const name of ['etc', 'etc-work', 'home', 'kubelet.conf.d']) mkdirSync(join(directory, name))

    const unshare = [...super.enterCommand, 'unshare', '--mount', '--uts', 'sh', '-ec', this.#renderBootScript()]
    const holder = new ManagedChildProcess(`boot script of ${this.name}`, unshare, join(directory, 'boot.log'))
    this.#namespaceHolder = holder
    await pollUntil(
      () => readFileIfExists(holder.logFile)?.endsWith('booted\n') || undefined,
      () => holder.formatLogTail(),
      BOOT_TIMEOUT_MS,
    )

    await this.startContainers(archives)
    writeFileSync(join(directory, 'kubelet.conf.d/test.conf'), renderKubeletConfig(this.config))
    this.start('kubelet', ['bash', '-c', renderKubeletService(kubelet, join(directory, 'kubelet.conf.d'))])
  }

  /**
   * Runs a shell command as root in the node's home directory, and returns its stdout. Throws an `OperationalError` on
   * failure.
   */
  async runShell(command: string): Promise<string> {
    const home = join(this.config.directory, 'home')
    const env = ['env', '--unset=KUBECONFIG', `--chdir=${home}`, `HOME=${home}`]
    return await run([...this.enterCommand, ...env, 'bash', '-euo', 'pipefail', '-c', command])
  }

  /**
   * Evicts the files of our images from the page cache, as a reboot does. The kernel charges a page to the cgroup that
   * reads it first. After an image import, that is the cgroup of containerd and not the cgroup of the Pod.
   */
  async evictImagesFromPageCache(): Promise<void> {
    const files = [join(this.config.directory, 'containerd'), '-path', '*/snapshots/*', '-type', 'f']
    const evict = ['dd', 'of={}', 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0', 'status=none']
    await run(['find', ...files, '!', '-name', 'kube-*', '!', '-name', 'etcd', '-exec', ...evict, ';'])
  }

  /** Adds the log tails of the containers, which kubectl cannot read while the API server is unreachable. */
  override describe(): string {
    const tails = globSync(join(this.config.directory, 'logs/*/*/*.log')).map((file) => {
      const lines = (readFileIfExists(file) ?? '').trimEnd().split('\n')
      return [`${file}:`, ...lines.slice(-POD_LOG_TAIL_LINES)].join('\n  ')
    })
    return [super.describe(), ...tails].join('\n')
  }

  #renderBootScript(): string {
    const { directory } = this.config
    return `
      hostname ${this.name}
      mount -t overlay overlay -o lowerdir=/etc,upperdir=${directory}/etc,workdir=${directory}/etc-work /etc
      for folder in ${PRIVATE_DIRECTORIES.join(' ')}; do [ ! -d $folder ] || mount -t tmpfs -o mode=755 lab $folder; done
      mount --make-rshared /
      rm -rf /etc/kubernetes /etc/hosts /etc/resolv.conf
      mkdir -p /etc/kubernetes/manifests /run/containerd
      touch /etc/resolv.conf
      echo 127.0.0.1 localhost >/etc/hosts
      ln -s ${directory}/containerd.sock /run/containerd/containerd.sock
      echo booted
      exec sleep infinity`
  }
}

/**
 * Renders the equivalent of the systemd unit in the kubeadm package, which restarts the kubelet until kubeadm has
 * written its configuration. The files in `dropIns` override that configuration.
 */
function renderKubeletService(kubelet: string, dropIns: string): string {
  return `
    while sleep 0.5; do
      [ -e /var/lib/kubelet/config.yaml ] && . /var/lib/kubelet/kubeadm-flags.env || continue
      ${kubelet} --config=/var/lib/kubelet/config.yaml --config-dir=${dropIns} --kubeconfig=/etc/kubernetes/kubelet.conf \\
        --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
    done`
}
