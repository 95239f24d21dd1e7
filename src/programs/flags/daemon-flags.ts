// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the flags and environment variables of the daemons: those of MetalLB 0.13 to 0.16, with the same meanings,
 * and those that metallb-ts adds.
 */
import { LOG_LEVELS } from '../../lib/log.ts'
import {
  choice,
  domainList,
  duration,
  failbackTime,
  integer,
  listeningPlace,
  listeningPort,
  namedAddressList,
  namedNetworkList,
  optionalAddress,
  optionalDuration,
  optionalListeningPort,
  optionalPort,
  optionalToggle,
  remotePlace,
  text,
  toggle,
  wordList,
} from './flag.ts'
import type { Values } from './read-flags.ts'

/** The `--lb-class` flag, which the `check` and `simulate` commands also accept. */
export const LB_CLASS = wordList({
  help: 'loadBalancerClasses to handle, by commas; "none" means no class; without it: no class, and all under metallb.io/',
  initial: [],
})

const ONE_ENGINE = 'there is one built-in BGP engine and no FRR beside it'
const NO_PROFILER = 'there is no profiler to serve'

/** Flags that all daemons accept. */
const COMMON = {
  kubeconfig: text({
    help: 'how to reach the API server; without it: as a pod in the cluster',
    initial: '',
    env: 'KUBECONFIG',
  }),
  namespace: text({
    help: 'where metallb.io objects count; without it: the pod’s own, else metallb-system',
    initial: '',
    env: 'METALLB_NAMESPACE',
  }),
  'pod-name': text({ help: 'name of the own Pod', initial: '', env: 'METALLB_POD_NAME' }),
  'log-level': choice({ help: `what to log: ${LOG_LEVELS.join(', ')}`, initial: 'info', words: LOG_LEVELS }),
  port: optionalPort({
    help: 'where /metrics is served: 7472 in a cluster; 0, and with --manifests the default, is off',
  }),
  'metrics-secure': optionalToggle({ help: 'serve /metrics by HTTPS with authorization; default: on port 9120 only' }),
  'secure-port': optionalPort({ help: 'a second port for /metrics, always by HTTPS with authorization' }),
  'metrics-cert-dir': text({
    help: 'directory of tls.crt and tls.key for /metrics; without it: self-signed',
    initial: '',
  }),
  'tls-min-version': text({ help: 'lowest TLS version: VersionTLS12 or VersionTLS13', initial: '' }),
  'tls-cipher-suites': text({ help: 'suites for TLS 1.2, by commas, with Go’s names', initial: '' }),
  'tls-curve-preferences': text({ help: 'curves by their numbers, by commas', initial: '' }),
  'health-probe-port': optionalPort({
    help: 'where /healthz and /readyz are served: 17472 in a cluster; 0, and with --manifests the default, is off',
  }),
  'run-dir': text({
    help: 'directory for the local socket and what outlives a restart',
    initial: '/run/metallb',
    env: 'METALLB_RUN_DIR',
  }),
}

/** Flags that both the controller and the speaker accept. */
const SHARED = {
  ...COMMON,
  manifests: text({ help: 'take objects from this directory of YAML or JSON instead of a cluster', initial: '' }),
  'lb-class': LB_CLASS,
  'pprof-bind-address': text({ help: 'MetalLB’s profiler', initial: '', idle: NO_PROFILER }),
}

export const CONTROLLER_FLAGS = {
  ...SHARED,
  'page-port': optionalPort({
    help: 'where the page is served, on 127.0.0.1 only: 7480 in a cluster; 0, and with --manifests the default, is off',
  }),
  'ml-secret-name': text({
    help: 'Secret with the speakers’ shared key, made when it is absent',
    initial: '',
    env: 'METALLB_ML_SECRET_NAME',
  }),
  'control-secret-name': text({
    help: 'Secret with the keys of the control ports of PowerDNS and HAProxy, made when it is absent',
    initial: '',
  }),
  deployment: text({ help: 'Deployment that owns these Secrets', initial: '', env: 'METALLB_DEPLOYMENT' }),
  'retire-frr': text({
    help: 'DaemonSet with the FRR of MetalLB 0.16, to take off the nodes; the chart sets it during a takeover',
    initial: '',
  }),
  'webhook-mode': choice({
    help: 'enabled, disabled, or onlywebhook (no addresses are given)',
    initial: 'enabled',
    words: ['enabled', 'disabled', 'onlywebhook'],
  }),
  'webhook-secret': text({ help: 'Secret that keeps the webhooks’ certificate', initial: 'metallb-webhook-cert' }),
  'cert-service-name': text({ help: 'Service that the API server calls', initial: 'metallb-webhook-service' }),
  'disable-cert-rotation': toggle({
    help: 'take the certificate from --cert-dir instead of making it',
    initial: false,
  }),
  'cert-dir': text({
    help: 'directory of tls.crt and tls.key with --disable-cert-rotation',
    initial: '/tmp/k8s-webhook-server/serving-certs',
  }),
  'webhook-http2': toggle({ help: 'HTTP/2 for webhooks', initial: false, idle: 'webhooks speak HTTP/1.1' }),
}

export const SPEAKER_FLAGS = {
  ...SHARED,
  'node-name': text({ help: 'name of this node among the Nodes', initial: '', env: 'METALLB_NODE_NAME' }),
  'ignore-exclude-lb': optionalToggle({
    help: 'announce also from nodes labelled exclude-from-external-load-balancers; without it only where all nodes are, and are control-plane nodes',
  }),
  'drain-on-cordon': toggle({
    help: 'hand over what a node announces while it is cordoned, as with its annotation metallb.io/drain',
    initial: false,
  }),
  'prefer-ready-endpoints': toggle({
    help: 'with externalTrafficPolicy Local, announce from nodes with only terminating Pods as a last resort; false: treat them as ready, as MetalLB does',
    initial: true,
  }),
  'l2-failback': failbackTime({
    help: 'when a node that comes back takes its Layer 2 addresses again: immediate, after a duration, or manual',
  }),
  'l2-probes': toggle({
    help: 'send ARP and NDP requests to check who answers for the addresses of pools; false: send none',
    initial: true,
  }),
  connections: choice({
    help: 'what the program connections does: off, reject (packets for ports without a Service) or find (open connections, too)',
    initial: 'off',
    words: ['off', 'reject', 'find'],
  }),
  'connections-socket': text({
    help: 'where the program connections listens',
    initial: '/run/metallb-connections/socket',
  }),
  host: text({ help: 'address of this host', initial: '', env: 'METALLB_HOST', idle: 'nothing needs it' }),
  'ml-bindaddr': text({
    help: 'own address in the member list; without it every Node counts as having a live speaker',
    initial: '',
    env: 'METALLB_ML_BIND_ADDR',
  }),
  'ml-bindport': listeningPort({
    help: 'port of the member list, TCP and UDP, the same on all nodes',
    initial: 7946,
    env: 'METALLB_ML_BIND_PORT',
  }),
  'ml-labels': text({
    help: 'labels of the speakers’ Pods, by which they find each other',
    initial: '',
    env: 'METALLB_ML_LABELS',
  }),
  'ml-secret-key-path': text({
    help: 'directory of the file secretkey; without it the member list is not encrypted',
    initial: '',
    env: 'METALLB_ML_SECRET_KEY_PATH',
  }),
  'ml-wan-config': toggle({ help: 'slower timers of the member list, for wide networks', initial: false }),
  'l2-watch-interval': optionalDuration({
    help: 'interval of the heartbeats between speakers; the failure detector marks a node dead after four missing ones; 0 turns it off; default: 100ms, or 1s with --ml-wan-config or a CPU limit below 100m',
    example: '100ms',
    least: '10ms',
    most: '10s',
  }),
  'l2-watch-port': optionalListeningPort({
    help: 'UDP port of the failure detector; default: 7947, or 7949 if that is --ml-bindport',
  }),
  'gratuitous-arp-interval': integer({
    help: 'announce every address again once in so many seconds; 0 turns it off',
    initial: 0,
    least: 0,
    most: 86_400,
    env: 'METALLB_GRATUITOUS_ARP_INTERVAL',
  }),
  'health-check-annotation': toggle({
    help: 'probe any port that a Service names by the annotation healthCheckNodePort; false: only kube-proxy’s own',
    initial: true,
  }),
  'memberlist-debug': toggle({
    help: 'print what the speaker that runs here knows of members and leaders, and exit',
    initial: false,
  }),
  'bgp-listen': listeningPlace({
    help: 'where BGP peers may connect, such as :179; without it only the speaker connects',
  }),
  'bgp-drain-time': duration({
    help: 'how long routes of a node that leaves are announced as ones to turn away from; 0 withdraws at once',
    initial: '3s',
    least: '1ms',
    most: '10m',
  }),
  'bgp-debounce-timeout': integer({
    help: 'MetalLB’s delay before FRR reloads, in milliseconds',
    initial: 3000,
    least: 0,
    most: 2 ** 31,
    env: 'METALLB_BGP_DEBOUNCE_TIMEOUT',
    idle: ONE_ENGINE,
  }),
  'frrk8s-namespace': text({ help: 'namespace of frr-k8s', initial: '', env: 'FRRK8S_NAMESPACE', idle: ONE_ENGINE }),
  'frrk8s-secret-passthrough': toggle({ help: 'hand Secrets to frr-k8s', initial: false, idle: ONE_ENGINE }),
}

export const FLEET_FLAGS = {
  ...COMMON,
  cluster: text({
    help: 'name of this cluster, as the other clusters and the GlobalServices have it',
    initial: '',
    env: 'METALLB_CLUSTER',
  }),
  witness: remotePlace({
    help: 'address outside all clusters, such as a router, that shows whether this cluster is cut off; port 179 unless given',
    port: 179,
    env: 'METALLB_WITNESS',
  }),
  'pod-ip': optionalAddress({
    help: 'own address, at whose UDP port 7948 speakers ask whether they may announce a strict GlobalService',
    env: 'METALLB_POD_IP',
  }),
  'cluster-networks': namedNetworkList({
    help: 'where the Services of other clusters may have their addresses, such as b=198.51.100.0/24; without it: anywhere but in networks of ours',
    initial: [],
    env: 'METALLB_CLUSTER_NETWORKS',
  }),
  'cluster-node-networks': namedNetworkList({
    help: 'where the nodes of other clusters are, to which health checks may go, too, such as b=10.2.0.0/16',
    initial: [],
    env: 'METALLB_CLUSTER_NODE_NETWORKS',
  }),
  'dns-zones': domainList({
    help: 'zones that the Pods of PowerDNS answer, by commas, such as lb.example.com; without it there is none',
    initial: [],
  }),
  'dns-name-servers': namedAddressList({
    help: 'addresses of the DNS servers of all clusters, such as a=192.0.2.53,b=198.51.100.53',
    initial: [],
  }),
  'dns-resolver': remotePlace({
    help: 'resolver that is asked whether the zones are delegated; port 53 unless given; without it: that of this machine',
    port: 53,
  }),
  balancer: toggle({ help: 'tell the Pods of HAProxy to which clusters they send clients', initial: false }),
  'control-keys': text({
    help: 'directory with the keys for the control ports of PowerDNS and HAProxy',
    initial: '/etc/metallb/control',
  }),
  'external-dns': toggle({
    help: 'write a DNSEndpoint, which ExternalDNS reads, for each GlobalService with hostnames',
    initial: false,
  }),
  'external-dns-annotation-prefix': text({
    help: 'what ExternalDNS was told as --annotation-prefix; before version 0.22, its default was external-dns.alpha.kubernetes.io/',
    initial: 'external-dns.kubernetes.io/',
  }),
}

/**
 * MetalLB environment variables that have no effect in metallb-ts, each with the reason. A warning is logged for each
 * one that is set.
 */
export const IDLE_VARIABLES: Readonly<Record<string, string>> = {
  METALLB_BGP_TYPE: ONE_ENGINE,
  FRR_CONFIG_FILE: ONE_ENGINE,
  FRR_RELOADER_PID_FILE: ONE_ENGINE,
  FRR_LOGGING_LEVEL: ONE_ENGINE,
}

export type CommonFlags = Values<typeof COMMON>
export type ControllerFlags = Values<typeof CONTROLLER_FLAGS>
export type SpeakerFlags = Values<typeof SPEAKER_FLAGS>
export type FleetFlags = Values<typeof FLEET_FLAGS>
