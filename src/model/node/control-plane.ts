// SPDX-License-Identifier: Apache-2.0
/**
 * Defines and validates the settings of the virtual IP (VIP) for the Kubernetes API server. The control-plane speaker,
 * the command that prints its manifest, and the controller share them.
 */
import { formatIp, IP_FAMILY_NAMES, type Ip, parseIp } from '../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'

/** The subcommand that runs the control-plane speaker. */
export const CONTROL_PLANE_COMMAND = 'control-plane-speaker'
/** The name of the static Pod, and the value of its label app.kubernetes.io/name. */
export const CONTROL_PLANE_APP_NAME = 'metallb-control-plane'
/** The directory on the host and in the container that holds the memberlist key, in the file `secretkey`. */
export const CONTROL_PLANE_KEY_DIRECTORY = '/etc/metallb-control-plane'
/** The directory on the host and in the container in which a node records that it has held or joined the VIP. */
export const CONTROL_PLANE_STATE_DIRECTORY = '/var/lib/metallb-control-plane'
/** The minimum length of the memberlist key, without surrounding white space. */
export const MIN_CONTROL_PLANE_KEY_BYTES = 16
/** The default host ports. The proxy uses one port for each port of the VIP, counting up from `proxy`. */
export const CONTROL_PLANE_PORTS = { memberlist: 7950, bfd: 7951, proxy: 7952, metrics: 7474, health: 17_474 } as const
const MAX_CONTROL_PLANE_PEERS = 16
/** Nodes that are not in --peers can join too. */
export const MAX_CONTROL_PLANE_NODES = 2 * MAX_CONTROL_PLANE_PEERS
/** A cluster has one VIP, or two while its address changes. */
export const MAX_CONTROL_PLANE_VIPS = 8
export const MAX_CONTROL_PLANE_PORTS = 8

/** A TCP port of the VIP, and the port of the control-plane nodes to which its connections go. */
export type ControlPlanePort = Readonly<{ port: number; targetPort: number }>

export type ControlPlaneSettings = Readonly<{
  address: Ip
  /** The addresses of the control-plane nodes, without duplicates. Further nodes can join without being listed. */
  peers: readonly Ip[]
  /** The first port is the API server's. The health of the API server also selects the backend for the other ports. */
  ports: readonly [ControlPlanePort, ...ControlPlanePort[]]
}>

/** The values of --address, --peers and --ports as the user wrote them. */
export type ControlPlaneArguments = Readonly<{ address: string; peers: readonly string[]; ports: readonly string[] }>

export type ControlPlaneSettingsResult =
  Readonly<{ ok: true; settings: ControlPlaneSettings }> | Readonly<{ ok: false; message: string }>

/** Unspecified, loopback, link-local, multicast, reserved and IPv4-mapped addresses, which no host on a LAN has. */
const UNUSABLE_NETWORKS = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3', '::/8', 'fe80::/10', 'ff00::/8']

/** Validates the settings. On failure, the message names the flag, its value and what was expected. */
export function parseControlPlaneSettings(given: ControlPlaneArguments): ControlPlaneSettingsResult {
  const address = parseHostAddress(given.address)
  if (!address) return fail(describeBadAddress('--address', given.address, 'an unused address in the nodes’ network'))

  const peers = parsePeers(given.peers, address)
  if (typeof peers === 'string') return fail(peers)

  const ports = parsePorts(given.ports)
  if (typeof ports === 'string') return fail(ports)

  return { ok: true, settings: { address, peers, ports } }
}

/** Formats a port as --ports accepts it: `6443`, or `8443:6443` if the target port differs. */
export function formatControlPlanePort({ port, targetPort }: ControlPlanePort): string {
  return port === targetPort ? `${port}` : `${port}:${targetPort}`
}

function fail(message: string): ControlPlaneSettingsResult {
  return { ok: false, message }
}

function parseHostAddress(text: string): Ip | undefined {
  const ip = parseIp(text)
  const networks = UNUSABLE_NETWORKS.flatMap((network) => parseCidr(network) ?? [])
  return ip && !networks.some((network) => isIpInCidrPrefix(network, ip)) ? ip : undefined
}

function describeBadAddress(flag: string, text: string, expected: string): string {
  if (text === '') return `${flag} is required: set it to ${expected}`
  const reason = parseIp(text) ? 'cannot be the address of a host on a LAN' : 'is not an IP address'
  return `${flag}: ${JSON.stringify(text.slice(0, 64))} ${reason}; expected ${expected}, without a prefix length or a port`
}

/** Parses --peers, the addresses of the control-plane nodes behind the VIP `address`. Returns them or an error message. */
function parsePeers(texts: readonly string[], address: Ip): readonly Ip[] | string {
  const expected = 'the IP addresses of the control-plane nodes, separated by commas'
  if (texts.length === 0) return describeBadAddress('--peers', '', expected)
  if (texts.length > MAX_CONTROL_PLANE_PEERS) {
    return `--peers has ${texts.length} addresses; expected at most ${MAX_CONTROL_PLANE_PEERS}, since it lists only the control-plane nodes`
  }

  const peers = new Map<bigint, Ip>()
  for (const text of texts) {
    const peer = parseHostAddress(text)
    if (!peer) return describeBadAddress('--peers', text, expected)

    if (peer.family !== address.family) {
      return `--peers: ${text} is not an ${IP_FAMILY_NAMES[address.family]} address; list the nodes’ addresses in the family of --address`
    }
    if (peer.bits === address.bits) {
      return `--address ${formatIp(address)} is also in --peers; the VIP must be an address that no node has`
    }
    if (peers.has(peer.bits)) return `--peers lists ${formatIp(peer)} twice; list each control-plane node once`
    peers.set(peer.bits, peer)
  }

  return [...peers.values()]
}

/** Parses --ports, whose items are `PORT` or `PORT:TARGET_PORT`. Returns the ports or an error message. */
function parsePorts(texts: readonly string[]): ControlPlaneSettings['ports'] | string {
  const ports: ControlPlanePort[] = []
  for (const text of texts) {
    // Text that does not match counts as port 0, which is rejected below.
    const match = /^(\d{1,5})(?::(\d{1,5}))?$/.exec(text)
    const port = Number(match?.[1] ?? 0)
    const targetPort = Number(match?.[2] ?? port)
    if ([port, targetPort].some((number) => number < 1 || number > 65_535)) {
      return `--ports: ${JSON.stringify(text.slice(0, 64))} is not a port; expected PORT or PORT:TARGET_PORT from 1 to 65535, such as 6443 or 8443:6443`
    }

    if (ports.some((earlier) => earlier.port === port)) {
      return `--ports lists ${port} twice; list each port of the VIP once`
    }
    ports.push({ port, targetPort })
  }

  const [apiServer, ...others] = ports
  if (!apiServer || ports.length > MAX_CONTROL_PLANE_PORTS) {
    return `--ports has ${ports.length} ports; expected 1 to ${MAX_CONTROL_PLANE_PORTS}, starting with the API server’s, such as 6443,9345`
  }
  return [apiServer, ...others]
}

/**
 * The health of an API server as one node observes it, from best to worst.
 *
 * - `Ready`: /readyz returns 200.
 * - `AssumedReady`: /readyz requires credentials (401 or 403), and has answered for 30 s or since the first probe,
 *   or the server was `Ready` just before.
 * - `Alive`: /readyz does not pass, but /livez?exclude=etcd returns 200, 401 or 403.
 * - `Failing`: it answers, but neither check passes.
 * - `Down`: it refuses or closes connections.
 * - `Unresponsive`: it does not answer, or its node is unreachable.
 * - `Unknown`: the first probe has not ended.
 */
export const BACKEND_STATES = ['Ready', 'AssumedReady', 'Alive', 'Failing', 'Down', 'Unresponsive', 'Unknown'] as const

export type BackendState = (typeof BACKEND_STATES)[number]

/**
 * - `Starting`: the node is joining the memberlist, or checking that no other host uses the VIP.
 * - `Blocked`: a problem keeps the node from forwarding and announcing. It retries without a restart.
 * - `Standby`: with --migrate, the node waits for the previous owner to release the VIP.
 * - `Active`: the node forwards connections and takes part in the election.
 */
export const CONTROL_PLANE_PHASES = ['Starting', 'Blocked', 'Standby', 'Active'] as const

export type ControlPlanePhase = (typeof CONTROL_PLANE_PHASES)[number]
