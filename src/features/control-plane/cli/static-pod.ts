// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the static Pod of the control-plane speaker. The chart's templates/control-plane.yaml runs the same containers
 * in a DaemonSet, and a test compares the two.
 */
import {
  CONTROL_PLANE_APP_NAME,
  CONTROL_PLANE_COMMAND,
  CONTROL_PLANE_KEY_DIRECTORY,
  CONTROL_PLANE_PORTS,
  CONTROL_PLANE_STATE_DIRECTORY,
  type ControlPlaneSettings,
  formatControlPlanePort,
} from '../../../model/node/control-plane.ts'
import { formatIp } from '../../../net/ip.ts'

export type HostPorts = Readonly<Record<keyof typeof CONTROL_PLANE_PORTS, number>>

export type StaticPodOptions = Readonly<{
  settings: ControlPlaneSettings
  migrate: boolean
  hostPorts: HostPorts
  logLevel: string
  image: string
}>

/** The daemon's flag for each host port. */
const HOST_PORT_FLAGS = [
  { name: 'memberlist', flag: '--ml-bindport' },
  { name: 'bfd', flag: '--l2-bfd-port' },
  { name: 'proxy', flag: '--proxy-port' },
  { name: 'metrics', flag: '--port' },
  { name: 'health', flag: '--health-probe-port' },
] as const
const AGENT_SOCKET_DIRECTORY = '/run/metallb-nftables-agent'
/** The value of system-node-critical. The kubelet cannot look up a PriorityClass for a static Pod. */
const NODE_CRITICAL_PRIORITY = 2_000_001_000

/** Returns the Pod as a JSON-compatible object. It is the same for every node, and contains no secret. */
export function buildStaticPod(options: StaticPodOptions): object {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: CONTROL_PLANE_APP_NAME,
      namespace: 'kube-system',
      labels: { 'app.kubernetes.io/name': CONTROL_PLANE_APP_NAME },
      annotations: {
        'kubectl.kubernetes.io/default-container': 'speaker',
        'prometheus.io/scrape': 'true',
        'prometheus.io/port': `${options.hostPorts.metrics}`,
      },
    },
    spec: {
      hostNetwork: true,
      priorityClassName: 'system-node-critical',
      priority: NODE_CRITICAL_PRIORITY,
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      terminationGracePeriodSeconds: 10,
      securityContext: { seccompProfile: { type: 'RuntimeDefault' } },
      containers: [buildSpeakerContainer(options), buildAgentContainer(options.image)],
      volumes: [
        { name: 'key', hostPath: { path: CONTROL_PLANE_KEY_DIRECTORY, type: 'DirectoryOrCreate' } },
        { name: 'state', hostPath: { path: CONTROL_PLANE_STATE_DIRECTORY, type: 'DirectoryOrCreate' } },
        { name: 'nftables-agent', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
      ],
    },
  }
}

/**
 * The container declares no ports. On the host network, declared ports become host ports, and the kubelet rejects the
 * Pod if another Pod has one of them. The daemon handles such a conflict better: it reports the port and retries.
 */
function buildSpeakerContainer(options: StaticPodOptions): object {
  const buildProbe = (path: string) => ({
    httpGet: { host: '127.0.0.1', port: options.hostPorts.health, path },
    timeoutSeconds: 5,
  })

  return {
    name: 'speaker',
    image: options.image,
    imagePullPolicy: 'IfNotPresent',
    command: ['/metallb', CONTROL_PLANE_COMMAND],
    args: formatSpeakerArguments(options),
    env: [{ name: 'METALLB_NODE_NAME', valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath: 'spec.nodeName' } } }],
    startupProbe: { ...buildProbe('/healthz'), periodSeconds: 5, failureThreshold: 60 },
    // A restart interrupts the API's connections through this node, so the liveness probe is patient.
    livenessProbe: { ...buildProbe('/healthz'), initialDelaySeconds: 10, periodSeconds: 10, failureThreshold: 6 },
    readinessProbe: { ...buildProbe('/readyz'), periodSeconds: 5 },
    resources: { requests: { cpu: '50m', memory: '96Mi' } },
    securityContext: buildSecurityContext('NET_RAW'),
    volumeMounts: [
      { name: 'key', mountPath: CONTROL_PLANE_KEY_DIRECTORY, readOnly: true },
      { name: 'state', mountPath: CONTROL_PLANE_STATE_DIRECTORY },
      { name: 'nftables-agent', mountPath: AGENT_SOCKET_DIRECTORY, readOnly: true },
    ],
  }
}

function formatSpeakerArguments({ settings, migrate, hostPorts, logLevel }: StaticPodOptions): string[] {
  // The manifest has a flag only for a port that differs from its default.
  const changedPorts = HOST_PORT_FLAGS.filter(({ name }) => hostPorts[name] !== CONTROL_PLANE_PORTS[name])

  return [
    `--address=${formatIp(settings.address)}`,
    `--peers=${settings.peers.map(formatIp).join(',')}`,
    `--ports=${settings.ports.map(formatControlPlanePort).join(',')}`,
    ...(migrate ? ['--migrate'] : []),
    ...changedPorts.map(({ name, flag }) => `${flag}=${hostPorts[name]}`),
    `--log-level=${logLevel}`,
  ]
}

function buildAgentContainer(image: string): object {
  return {
    name: 'nftables-agent',
    image,
    imagePullPolicy: 'IfNotPresent',
    command: ['/nftables-agent'],
    args: ['--control-plane'],
    resources: { requests: { cpu: '5m', memory: '8Mi' } },
    securityContext: buildSecurityContext('NET_ADMIN'),
    volumeMounts: [{ name: 'nftables-agent', mountPath: AGENT_SOCKET_DIRECTORY }],
  }
}

/** The containers run as root, because Kubernetes grants added capabilities only to that user. */
function buildSecurityContext(capability: string): object {
  return {
    runAsUser: 0,
    runAsNonRoot: false,
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: true,
    capabilities: { drop: ['ALL'], add: [capability] },
  }
}
