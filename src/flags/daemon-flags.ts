// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the flags and environment variables of the daemons: those of MetalLB 0.13 to 0.16, with the same meanings,
 * and those that metallb-ts adds.
 */
import { LOG_LEVELS } from '../lib/log.ts'
import {
  defineBooleanFlag,
  defineDomainListFlag,
  defineDurationFlag,
  defineEnumFlag,
  defineFailbackFlag,
  defineIntegerFlag,
  defineListenAddressFlag,
  defineListenPortFlag,
  defineNamedAddressListFlag,
  defineNamedNetworkListFlag,
  defineOptionalAddressFlag,
  defineOptionalBooleanFlag,
  defineOptionalDurationFlag,
  defineOptionalListenPortFlag,
  defineOptionalPortFlag,
  defineRemoteEndpointFlag,
  defineStringFlag,
  defineStringListFlag,
} from './flag-types.ts'
import type { FlagValues } from './parse.ts'

/** The `--lb-class` flag, which the `check` and `simulate` commands also accept. */
export const LB_CLASS_FLAG = defineStringListFlag({
  help: 'loadBalancerClasses to handle, by commas; "none" means no class; without it: no class, and all under metallb.io/',
  defaultValue: [],
})

const NO_FRR_REASON = 'there is one built-in BGP engine and no FRR beside it'
const NO_PROFILER_REASON = 'there is no profiler to serve'

/** Flags that all daemons accept. */
const COMMON_FLAGS = {
  kubeconfig: defineStringFlag({
    help: 'how to reach the API server; without it: as a pod in the cluster',
    defaultValue: '',
    env: 'KUBECONFIG',
  }),
  namespace: defineStringFlag({
    help: 'where metallb.io objects count; without it: the pod’s own, else metallb-system',
    defaultValue: '',
    env: 'METALLB_NAMESPACE',
  }),
  'pod-name': defineStringFlag({ help: 'name of the own Pod', defaultValue: '', env: 'METALLB_POD_NAME' }),
  'log-level': defineEnumFlag({
    help: `what to log: ${LOG_LEVELS.join(', ')}`,
    defaultValue: 'info',
    choices: LOG_LEVELS,
  }),
  port: defineOptionalPortFlag({
    help: 'where /metrics is served: 7472 in a cluster; 0, and with --manifests the default, is off',
  }),
  'metrics-secure': defineOptionalBooleanFlag({
    help: 'serve /metrics by HTTPS with authorization; default: on port 9120 only',
  }),
  'secure-port': defineOptionalPortFlag({ help: 'a second port for /metrics, always by HTTPS with authorization' }),
  'metrics-cert-dir': defineStringFlag({
    help: 'directory of tls.crt and tls.key for /metrics; without it: self-signed',
    defaultValue: '',
  }),
  'tls-min-version': defineStringFlag({ help: 'lowest TLS version: VersionTLS12 or VersionTLS13', defaultValue: '' }),
  'tls-cipher-suites': defineStringFlag({ help: 'suites for TLS 1.2, by commas, with Go’s names', defaultValue: '' }),
  'tls-curve-preferences': defineStringFlag({ help: 'curves by their numbers, by commas', defaultValue: '' }),
  'health-probe-port': defineOptionalPortFlag({
    help: 'where /healthz and /readyz are served: 17472 in a cluster; 0, and with --manifests the default, is off',
  }),
  'run-dir': defineStringFlag({
    help: 'directory for the local socket and what outlives a restart',
    defaultValue: '/run/metallb',
    env: 'METALLB_RUN_DIR',
  }),
}

/** Flags that both the controller and the speaker accept. */
const CONTROLLER_AND_SPEAKER_FLAGS = {
  ...COMMON_FLAGS,
  manifests: defineStringFlag({
    help: 'take objects from this directory of YAML or JSON instead of a cluster',
    defaultValue: '',
  }),
  'lb-class': LB_CLASS_FLAG,
  'pprof-bind-address': defineStringFlag({
    help: 'MetalLB’s profiler',
    defaultValue: '',
    noEffectReason: NO_PROFILER_REASON,
  }),
}

export const CONTROLLER_FLAGS = {
  ...CONTROLLER_AND_SPEAKER_FLAGS,
  'ui-port': defineOptionalPortFlag({
    help: 'where the page is served, on 127.0.0.1 only: 7480 in a cluster; 0, and with --manifests the default, is off',
  }),
  'ml-secret-name': defineStringFlag({
    help: 'Secret with the speakers’ shared key, made when it is absent',
    defaultValue: '',
    env: 'METALLB_ML_SECRET_NAME',
  }),
  'control-secret-name': defineStringFlag({
    help: 'Secret with the keys of the control ports of PowerDNS and HAProxy, made when it is absent',
    defaultValue: '',
  }),
  deployment: defineStringFlag({
    help: 'Deployment that owns these Secrets',
    defaultValue: '',
    env: 'METALLB_DEPLOYMENT',
  }),
  'retire-frr': defineStringFlag({
    help: 'DaemonSet with the FRR of MetalLB 0.16, to take off the nodes; the chart sets it during a takeover',
    defaultValue: '',
  }),
  'webhook-mode': defineEnumFlag({
    help: 'enabled, disabled, or onlywebhook (no addresses are given)',
    defaultValue: 'enabled',
    choices: ['enabled', 'disabled', 'onlywebhook'],
  }),
  'webhook-secret': defineStringFlag({
    help: 'Secret that keeps the webhooks’ certificate',
    defaultValue: 'metallb-webhook-cert',
  }),
  'cert-service-name': defineStringFlag({
    help: 'Service that the API server calls',
    defaultValue: 'metallb-webhook-service',
  }),
  'disable-cert-rotation': defineBooleanFlag({
    help: 'take the certificate from --cert-dir instead of making it',
    defaultValue: false,
  }),
  'cert-dir': defineStringFlag({
    help: 'directory of tls.crt and tls.key with --disable-cert-rotation',
    defaultValue: '/tmp/k8s-webhook-server/serving-certs',
  }),
  'webhook-http2': defineBooleanFlag({
    help: 'HTTP/2 for webhooks',
    defaultValue: false,
    noEffectReason: 'webhooks speak HTTP/1.1',
  }),
}

export const SPEAKER_FLAGS = {
  ...CONTROLLER_AND_SPEAKER_FLAGS,
  'node-name': defineStringFlag({
    help: 'name of this node among the Nodes',
    defaultValue: '',
    env: 'METALLB_NODE_NAME',
  }),
  'ignore-exclude-lb': defineOptionalBooleanFlag({
    help: 'announce also from nodes labelled exclude-from-external-load-balancers; without it only where all nodes are, and are control-plane nodes',
  }),
  'drain-on-cordon': defineBooleanFlag({
    help: 'hand over what a node announces while it is cordoned, as with its annotation metallb.io/drain',
    defaultValue: false,
  }),
  'prefer-ready-endpoints': defineBooleanFlag({
    help: 'with externalTrafficPolicy Local, announce from nodes with only terminating Pods as a last resort; false: treat them as ready, as MetalLB does',
    defaultValue: true,
  }),
  'l2-failback': defineFailbackFlag({
    help: 'when a node that comes back takes its Layer 2 addresses again: immediate, after a duration, or manual',
  }),
  'l2-probes': defineBooleanFlag({
    help: 'send ARP and NDP requests to check who answers for the addresses of pools; false: send none',
    defaultValue: true,
  }),
  connections: defineEnumFlag({
    help: 'what the program connections does: off, reject (packets for ports without a Service) or find (open connections, too)',
    defaultValue: 'off',
    choices: ['off', 'reject', 'find'],
  }),
  'connections-socket': defineStringFlag({
    help: 'where the program connections listens',
    defaultValue: '/run/metallb-connections/socket',
  }),
  host: defineStringFlag({
    help: 'address of this host',
    defaultValue: '',
    env: 'METALLB_HOST',
    noEffectReason: 'nothing needs it',
  }),
  'ml-bindaddr': defineStringFlag({
    help: 'own address in the member list; without it every Node counts as having a live speaker',
    defaultValue: '',
    env: 'METALLB_ML_BIND_ADDR',
  }),
  'ml-bindport': defineListenPortFlag({
    help: 'port of the member list, TCP and UDP, the same on all nodes',
    defaultValue: 7946,
    env: 'METALLB_ML_BIND_PORT',
  }),
  'ml-labels': defineStringFlag({
    help: 'labels of the speakers’ Pods, by which they find each other',
    defaultValue: '',
    env: 'METALLB_ML_LABELS',
  }),
  'ml-secret-key-path': defineStringFlag({
    help: 'directory of the file secretkey; without it the member list is not encrypted',
    defaultValue: '',
    env: 'METALLB_ML_SECRET_KEY_PATH',
  }),
  'ml-wan-config': defineBooleanFlag({
    help: 'slower timers of the member list, for wide networks',
    defaultValue: false,
  }),
  'l2-bfd-interval': defineOptionalDurationFlag({
    help: 'interval of the heartbeats between speakers; the failure detector marks a node dead after four missing ones; 0 turns it off; default: 100ms, or 1s with --ml-wan-config or a CPU limit below 100m',
    example: '100ms',
    min: '10ms',
    max: '10s',
  }),
  'l2-bfd-port': defineOptionalListenPortFlag({
    help: 'UDP port of the failure detector; default: 7947, or 7949 if that is --ml-bindport',
  }),
  'gratuitous-arp-interval': defineIntegerFlag({
    help: 'announce every address again once in so many seconds; 0 turns it off',
    defaultValue: 0,
    min: 0,
    max: 86_400,
    env: 'METALLB_GRATUITOUS_ARP_INTERVAL',
  }),
  'health-check-annotation': defineBooleanFlag({
    help: 'probe any port that a Service names by the annotation healthCheckNodePort; false: only kube-proxy’s own',
    defaultValue: true,
  }),
  'memberlist-debug': defineBooleanFlag({
    help: 'print what the speaker that runs here knows of members and leaders, and exit',
    defaultValue: false,
  }),
  'bgp-listen': defineListenAddressFlag({
    help: 'where BGP peers may connect, such as :179; without it only the speaker connects',
  }),
  'bgp-drain-time': defineDurationFlag({
    help: 'how long routes of a node that leaves are announced as ones to turn away from; 0 withdraws at once',
    defaultValue: '3s',
    min: '1ms',
    max: '10m',
  }),
  'bgp-debounce-timeout': defineIntegerFlag({
    help: 'MetalLB’s delay before FRR reloads, in milliseconds',
    defaultValue: 3000,
    min: 0,
    max: 2 ** 31,
    env: 'METALLB_BGP_DEBOUNCE_TIMEOUT',
    noEffectReason: NO_FRR_REASON,
  }),
  'frrk8s-namespace': defineStringFlag({
    help: 'namespace of frr-k8s',
    defaultValue: '',
    env: 'FRRK8S_NAMESPACE',
    noEffectReason: NO_FRR_REASON,
  }),
  'frrk8s-secret-passthrough': defineBooleanFlag({
    help: 'hand Secrets to frr-k8s',
    defaultValue: false,
    noEffectReason: NO_FRR_REASON,
  }),
}

export const FLEET_FLAGS = {
  ...COMMON_FLAGS,
  cluster: defineStringFlag({
    help: 'name of this cluster, as the other clusters and the GlobalServices have it',
    defaultValue: '',
    env: 'METALLB_CLUSTER',
  }),
  witness: defineRemoteEndpointFlag({
    help: 'address outside all clusters, such as a router, that shows whether this cluster is cut off; port 179 unless given',
    port: 179,
    env: 'METALLB_WITNESS',
  }),
  'pod-ip': defineOptionalAddressFlag({
    help: 'own address, at whose UDP port 7948 speakers ask whether they may announce a strict GlobalService',
    env: 'METALLB_POD_IP',
  }),
  'cluster-networks': defineNamedNetworkListFlag({
    help: 'where the Services of other clusters may have their addresses, such as b=198.51.100.0/24; without it: anywhere but in networks of ours',
    defaultValue: [],
    env: 'METALLB_CLUSTER_NETWORKS',
  }),
  'cluster-node-networks': defineNamedNetworkListFlag({
    help: 'where the nodes of other clusters are, to which health checks may go, too, such as b=10.2.0.0/16',
    defaultValue: [],
    env: 'METALLB_CLUSTER_NODE_NETWORKS',
  }),
  'dns-zones': defineDomainListFlag({
    help: 'zones that the Pods of PowerDNS answer, by commas, such as lb.example.com; without it there is none',
    defaultValue: [],
  }),
  'dns-name-servers': defineNamedAddressListFlag({
    help: 'addresses of the DNS servers of all clusters, such as a=192.0.2.53,b=198.51.100.53',
    defaultValue: [],
  }),
  'dns-resolver': defineRemoteEndpointFlag({
    help: 'resolver that is asked whether the zones are delegated; port 53 unless given; without it: that of this machine',
    port: 53,
  }),
  balancer: defineBooleanFlag({
    help: 'tell the Pods of HAProxy to which clusters they send clients',
    defaultValue: false,
  }),
  'control-keys': defineStringFlag({
    help: 'directory with the keys for the control ports of PowerDNS and HAProxy',
    defaultValue: '/etc/metallb/control',
  }),
  'external-dns': defineBooleanFlag({
    help: 'write a DNSEndpoint, which ExternalDNS reads, for each GlobalService with hostnames',
    defaultValue: false,
  }),
  'external-dns-annotation-prefix': defineStringFlag({
    help: 'what ExternalDNS was told as --annotation-prefix; before version 0.22, its default was external-dns.alpha.kubernetes.io/',
    defaultValue: 'external-dns.kubernetes.io/',
  }),
}

/**
 * MetalLB environment variables that have no effect in metallb-ts, each with the reason. A warning is logged for each
 * one that is set.
 */
export const IGNORED_ENV_VARIABLES: Readonly<Record<string, string>> = {
  METALLB_BGP_TYPE: NO_FRR_REASON,
  FRR_CONFIG_FILE: NO_FRR_REASON,
  FRR_RELOADER_PID_FILE: NO_FRR_REASON,
  FRR_LOGGING_LEVEL: NO_FRR_REASON,
}

export type CommonFlags = FlagValues<typeof COMMON_FLAGS>
export type ControllerFlags = FlagValues<typeof CONTROLLER_FLAGS>
export type SpeakerFlags = FlagValues<typeof SPEAKER_FLAGS>
export type FleetFlags = FlagValues<typeof FLEET_FLAGS>
