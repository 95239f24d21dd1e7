// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the containerd, kubelet and CNI configuration of an e2e node. All their state is kept in the node's
 * directory.
 */
import { PAUSE_IMAGE } from './images.ts'

export type ClusterNodeConfig = Readonly<{
  name: string
  /** Working directory of the node, inside the run directory. */
  directory: string
  cgroup: string
  podSubnet: string
  /** IPv6 address of the node and IPv6 subnet of its Pods, in a dual-stack cluster. */
  ipv6?: Readonly<{ address: string; podSubnet: string }>
  /**
   * containerd snapshotter: overlayfs if the file system supports it, otherwise native, which copies the image for
   * every container.
   */
  snapshotter: 'overlayfs' | 'native'
  /** If true, the kubelet sends its heartbeats at Kubernetes' default intervals, instead of more often. */
  hasDefaultTimers?: boolean
}>

/**
 * Renders containerd.toml. `restrict_oom_score_adj` is needed because runc fails if it has to lower the OOM score
 * without CAP_SYS_RESOURCE. All paths that default to /opt or /var are overridden.
 */
export function renderContainerdConfig({ directory, snapshotter }: ClusterNodeConfig): string {
  return `version = 2
root = "${directory}/containerd"
state = "${directory}/containerd-state"
disabled_plugins = ["io.containerd.internal.v1.tracing", "io.containerd.tracing.processor.v1.otlp"]
[grpc]
address = "${directory}/containerd.sock"
[plugins."io.containerd.internal.v1.opt"]
path = "${directory}/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${PAUSE_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "${directory}/cni"
[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "${directory}/registries"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "${snapshotter}"
default_runtime_name = "runc"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
`
}

/**
 * Renders the CNI configuration. It uses ptp instead of bridge, so that traffic between Pods on one node is routed and
 * kube-proxy's rules also see the replies.
 */
export function renderCniConfig({ directory, podSubnet, ipv6 }: ClusterNodeConfig): string {
  const ranges = [[{ subnet: podSubnet }], ...(ipv6 ? [[{ subnet: ipv6.podSubnet }]] : [])]
  const routes = [{ dst: '0.0.0.0/0' }, ...(ipv6 ? [{ dst: '::/0' }] : [])]
  const ipam = { type: 'host-local', dataDir: `${directory}/addresses`, ranges, routes }
  return JSON.stringify({ cniVersion: '0.4.0', name: 'pods', plugins: [{ type: 'ptp', ipMasq: false, ipam }] })
}

/**
 * Renders the KubeletConfiguration. Pod cgroups are nested under the node's cgroup, which requires `cgroupsPerQOS`. No
 * other cgroups are managed, because the machine may use cgroup v1 or v2 without systemd. Eviction and image garbage
 * collection are disabled, because the machine's disk and memory are shared.
 */
export function renderKubeletConfig({ directory, cgroup, hasDefaultTimers }: ClusterNodeConfig): string {
  return JSON.stringify({
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    cgroupDriver: 'cgroupfs',
    cgroupRoot: cgroup,
    cgroupsPerQOS: true,
    containerRuntimeEndpoint: `unix://${directory}/containerd.sock`,
    enforceNodeAllocatable: [],
    evictionHard: { 'imagefs.available': '0%', 'memory.available': '0%', 'nodefs.available': '0%' },
    failCgroupV1: false,
    failSwapOn: false,
    imageGCHighThresholdPercent: 100,
    localStorageCapacityIsolation: false,
    makeIPTablesUtilChains: false,
    ...(!hasDefaultTimers && { nodeLeaseDurationSeconds: 10, nodeStatusUpdateFrequency: '2s' }),
    podLogsDir: `${directory}/logs`,
    resolvConf: '',
    volumePluginDir: `${directory}/volume-plugins`,
  })
}
