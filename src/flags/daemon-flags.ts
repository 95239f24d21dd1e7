// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the flags and environment variables of the controller and the speaker: those of MetalLB 0.13 to 0.16, with
 * the same meanings, and those that metallb-ts adds.
 */

import { LOG_LEVELS } from '../lib/log-levels.ts'
import {
  defineBooleanFlag,
  defineDurationFlag,
  defineEnumFlag,
  defineEnumListFlag,
  defineFailbackFlag,
  defineIntegerFlag,
  defineListenAddressFlag,
  defineListenPortFlag,
  defineOptionalBooleanFlag,
  defineOptionalDurationFlag,
  defineOptionalListenPortFlag,
  defineOptionalPortFlag,
  defineStringFlag,
  defineStringListFlag,
} from './flag-types.ts'
import { LEADER_ELECTION_FLAGS } from './leader-election-flags.ts'
import type { FlagValues } from './parse.ts'

export const COMPATIBILITY_FLAG = defineEnumListFlag({
  help: 'comma-separated load balancers whose address annotations, sharing rules and loadBalancerClasses to honor: cilium, kube-vip (alpha)',
  choices: ['cilium', 'kube-vip'] as const,
  defaultValue: [],
})

const LB_CLASS_FLAG = defineStringListFlag({
  help: 'comma-separated loadBalancerClasses to handle; "none" matches Services without a class; default: no class, and all classes under metallb.io/',
  defaultValue: [],
})

const NO_FRR_REASON = 'BGP is built in and FRR is not used'
const NO_PROFILER_REASON = 'there is no pprof endpoint'

/** Flags that all daemons accept. */
export const COMMON_FLAGS = {
  kubeconfig: defineStringFlag({
    help: 'path to a kubeconfig file; default: the in-cluster configuration',
    defaultValue: '',
    env: 'KUBECONFIG',
  }),
  namespace: defineStringFlag({
    help: 'namespace of the metallb.io configuration objects; default: the Pod’s namespace, or metallb-system',
    defaultValue: '',
    env: 'METALLB_NAMESPACE',
  }),
  'pod-name': defineStringFlag({
    help: 'name of the Pod in which this process runs',
    defaultValue: '',
    env: 'METALLB_POD_NAME',
  }),
  'log-level': defineEnumFlag({
    help: `log level: ${LOG_LEVELS.join(', ')}`,
    defaultValue: 'info',
    choices: LOG_LEVELS,
  }),
  port: defineOptionalPortFlag({
    help: 'port for /metrics; 0 disables it; default: 7472 in a cluster, 0 with --manifests',
  }),
  'metrics-secure': defineOptionalBooleanFlag({
    help: 'serve /metrics over HTTPS with authorization; default: only on port 9120',
  }),
  'secure-port': defineOptionalPortFlag({
    help: 'second port for /metrics, always served over HTTPS with authorization',
  }),
  'metrics-cert-dir': defineStringFlag({
    help: 'directory with tls.crt and tls.key for /metrics; default: a self-signed certificate',
    defaultValue: '',
  }),
  'tls-min-version': defineStringFlag({ help: 'minimum TLS version: VersionTLS12 or VersionTLS13', defaultValue: '' }),
  'tls-cipher-suites': defineStringFlag({
    help: 'comma-separated TLS 1.2 cipher suites, using Go’s names',
    defaultValue: '',
  }),
  'tls-curve-preferences': defineStringFlag({
    help: 'comma-separated numeric TLS curve IDs, in order of preference',
    defaultValue: '',
  }),
  'health-probe-port': defineOptionalPortFlag({
    help: 'port for /healthz and /readyz; 0 disables it; default: 17472 in a cluster, 0 with --manifests',
  }),
  'run-dir': defineStringFlag({
    help: 'directory for the local socket and for state that survives a restart',
    defaultValue: '/run/metallb',
    env: 'METALLB_RUN_DIR',
  }),
  'access-check-interval': defineDurationFlag({
    help: 'how often to check the own RBAC permissions while no request is denied; 0 also disables the reports of missing CRDs and failing informers',
    defaultValue: '5m',
    min: '100ms',
    max: '1h',
  }),
}

/** Flags that both the controller and the speaker accept. */
const CONTROLLER_AND_SPEAKER_FLAGS = {
  ...COMMON_FLAGS,
  manifests: defineStringFlag({
    help: 'read objects from this directory of YAML or JSON files instead of a cluster',
    defaultValue: '',
  }),
  'lb-class': LB_CLASS_FLAG,
  compatibility: COMPATIBILITY_FLAG,
  'pprof-bind-address': defineStringFlag({
    help: 'address of MetalLB’s pprof endpoint',
    defaultValue: '',
    noEffectReason: NO_PROFILER_REASON,
  }),
}

export const CONTROLLER_FLAGS = {
  ...CONTROLLER_AND_SPEAKER_FLAGS,
  ...LEADER_ELECTION_FLAGS,
  // The controller validates the entries itself, because a typo must not keep it from serving the other pools.
  addresses: defineStringListFlag({
    help: 'comma-separated ranges and CIDRs of the IPAddressPool "default", which is created with an L2Advertisement',
    defaultValue: [],
  }),
  'control-plane-address': defineStringFlag({
    help: 'VIP of the API server, which no Service may get; without this flag, it is read from its Pods',
    defaultValue: '',
  }),
  'watch-static-pods': defineBooleanFlag({
    help: 'watch the Pods of the control-plane speakers in kube-system, to learn and check the VIP of the API server',
    defaultValue: true,
  }),
  'ml-secret-name': defineStringFlag({
    help: 'name of the Secret with the memberlist encryption key; created if missing',
    defaultValue: '',
    env: 'METALLB_ML_SECRET_NAME',
  }),
  deployment: defineStringFlag({
    help: 'name of the Deployment that owns the generated Secrets',
    defaultValue: '',
    env: 'METALLB_DEPLOYMENT',
    noEffectReason: 'the keys have no owner, so that they outlive the Deployment',
  }),
  'check-guard-policy': defineBooleanFlag({
    help: 'warn if the admission policy against stolen tokens does not apply to the controller',
    defaultValue: false,
    env: 'METALLB_CHECK_GUARD_POLICY',
  }),
  'retire-frr': defineStringFlag({
    help: 'name of the FRR DaemonSet of MetalLB 0.16 to remove from the nodes; set by the chart during a migration',
    defaultValue: '',
  }),
  'webhook-mode': defineEnumFlag({
    help: 'enabled, disabled, or onlywebhook (no addresses are allocated)',
    defaultValue: 'enabled',
    choices: ['enabled', 'disabled', 'onlywebhook'],
  }),
  'webhook-secret': defineStringFlag({
    help: 'name of the Secret that stores the webhook certificate',
    defaultValue: 'metallb-webhook-cert',
  }),
  'cert-service-name': defineStringFlag({
    help: 'name of the Service through which the API server calls the webhooks',
    defaultValue: 'metallb-webhook-service',
  }),
  'disable-cert-rotation': defineBooleanFlag({
    help: 'read the webhook certificate from --cert-dir instead of generating it',
    defaultValue: false,
  }),
  'cert-dir': defineStringFlag({
    help: 'directory with tls.crt and tls.key, used with --disable-cert-rotation',
    defaultValue: '/tmp/k8s-webhook-server/serving-certs',
  }),
  'webhook-http2': defineBooleanFlag({
    help: 'enable HTTP/2 for webhooks',
    defaultValue: false,
    noEffectReason: 'webhooks are served over HTTP/1.1',
  }),
}

export const SPEAKER_FLAGS = {
  ...CONTROLLER_AND_SPEAKER_FLAGS,
  'node-name': defineStringFlag({
    help: 'name of the Node on which this speaker runs',
    defaultValue: '',
    env: 'METALLB_NODE_NAME',
  }),
  'ignore-exclude-lb': defineOptionalBooleanFlag({
    help: 'also announce from nodes labelled exclude-from-external-load-balancers; default: only from control-plane nodes, and only what no other node can announce',
  }),
  'drain-on-cordon': defineBooleanFlag({
    help: 'move announcements off a node while it is cordoned, as the annotation metallb.io/drain does',
    defaultValue: false,
  }),
  'prefer-ready-endpoints': defineBooleanFlag({
    help: 'with externalTrafficPolicy Local, announce from nodes with only terminating Pods as a last resort; false: treat them as ready, as MetalLB does',
    defaultValue: true,
  }),
  handover: defineBooleanFlag({
    help: 'stand by while an older speaker Pod runs on the node, and hand the node over to a newer one without moving addresses',
    defaultValue: false,
    env: 'METALLB_HANDOVER',
  }),
  'l2-failback': defineFailbackFlag({
    help: 'when a recovered node takes back its Layer 2 addresses: immediate, after a duration, or manual',
  }),
  'l2-probes': defineBooleanFlag({
    help: 'send ARP and NDP probes to check which hosts reply for pool addresses',
    defaultValue: true,
  }),
  'nftables-agent-socket': defineStringFlag({
    help: 'path of the Unix socket of the nftables agent',
    defaultValue: '/run/metallb-nftables-agent/socket',
  }),
  host: defineStringFlag({
    help: 'address of this host',
    defaultValue: '',
    env: 'METALLB_HOST',
    noEffectReason: 'the host address is not needed',
  }),
  'ml-bindaddr': defineStringFlag({
    help: 'memberlist bind address; if unset, every Node is assumed to have a live speaker',
    defaultValue: '',
    env: 'METALLB_ML_BIND_ADDR',
  }),
  'ml-bindport': defineListenPortFlag({
    help: 'memberlist TCP and UDP port; must be the same on all nodes',
    defaultValue: 7946,
    env: 'METALLB_ML_BIND_PORT',
  }),
  'ml-labels': defineStringFlag({
    help: 'label selector by which speaker Pods discover each other',
    defaultValue: '',
    env: 'METALLB_ML_LABELS',
  }),
  'ml-secret-key-path': defineStringFlag({
    help: 'directory that contains the file secretkey; if unset, memberlist traffic is not encrypted',
    defaultValue: '',
    env: 'METALLB_ML_SECRET_KEY_PATH',
  }),
  'ml-wan-config': defineBooleanFlag({
    help: 'use the slower memberlist timers for wide area networks',
    defaultValue: false,
  }),
  'l2-bfd-interval': defineOptionalDurationFlag({
    help: 'interval of BFD packets between speakers; the failure detector marks a node dead after four missed packets; 0 disables it; default: automatic (100ms plus a grace period of 4.25s for a node without connection forwarding, or 1s with --ml-wan-config or a CPU limit below 100m); an explicit interval has no grace period',
    example: '100ms',
    min: '10ms',
    max: '10s',
  }),
  'l2-bfd-port': defineOptionalListenPortFlag({
    help: 'UDP port for BFD between speakers; default: 7947, or 7949 if --ml-bindport is 7947',
  }),
  'gratuitous-arp-interval': defineIntegerFlag({
    help: 'interval in seconds at which every address is announced again; 0 disables it; more than a day counts as a day',
    defaultValue: 0,
    min: 0,
    max: 2 ** 31 - 1,
    env: 'METALLB_GRATUITOUS_ARP_INTERVAL',
  }),
  'health-check-annotation': defineBooleanFlag({
    help: 'probe any port that a Service specifies in the healthCheckNodePort annotation; false: only ports served by kube-proxy',
    defaultValue: true,
  }),
  'memberlist-debug': defineBooleanFlag({
    help: 'print the members and leaders known to the local speaker, and exit',
    defaultValue: false,
  }),
  'bgp-listen': defineListenAddressFlag({
    help: 'address on which to accept BGP connections, such as :179; if unset, the speaker only initiates connections',
  }),
  'bgp-drain-time': defineDurationFlag({
    help: 'how long a draining node advertises its routes as less preferred before withdrawing them; 0 withdraws immediately',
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
    help: 'pass Secret references through to frr-k8s',
    defaultValue: false,
    noEffectReason: NO_FRR_REASON,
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
