// SPDX-License-Identifier: Apache-2.0
/** The nftables rules that both clusters have: a firewall, and a stand-in for kube-proxy. */
import type { Flow } from './packets.ts'
import {
  type AddressName,
  ENDPOINTS,
  FAMILIES,
  type Family,
  getAddress,
  type Link,
  LOAD_BALANCER_ADDRESSES,
  type NodeNumber,
  POD_PORT,
  RESTRICTED_PORT,
  SERVICE_PORT,
} from './topology.ts'

/** A rule matches a packet that has all of its fields. */
export type FirewallRule = Readonly<{
  input?: Link
  output?: Link
  source?: AddressName
  destination?: AddressName
  port?: number
  verdict: Verdict
}>

type Verdict = 'accept' | 'drop'
export type FirewallChain = Readonly<{ rules: readonly FirewallRule[]; policy: Verdict }>

export type Firewall = Readonly<{
  /** The chains `raw` and `mangle` are those of PREROUTING. */
  chains: Readonly<Record<keyof typeof HOOKS, FirewallChain>>
  /** Whether INPUT and FORWARD begin by accepting established flows and dropping invalid packets. */
  isStateful: boolean
  /** The sysctl `rp_filter`. */
  reversePathFilter: number
}>

const HOOKS = {
  raw: 'prerouting priority raw',
  mangle: 'prerouting priority mangle',
  input: 'input priority filter',
  forward: 'forward priority filter',
} as const
const STATEFUL_RULES = ['ct state established,related accept', 'ct state invalid drop']

/** The lowest source port of a flow. It is a multiple of SOURCE_PORT_STEP. */
export const FIRST_SOURCE_PORT = 20_000
/** The low bits of a source port force kube-proxy's choices, so only every 16th port suits a flow. */
export const SOURCE_PORT_STEP = ENDPOINTS.length ** 2
const FIRST_CHOICE_MASK = ENDPOINTS.length - 1
const SECOND_CHOICE_MASK = FIRST_CHOICE_MASK * ENDPOINTS.length

/** Returns the low bits of the source ports that make kube-proxy choose a flow's endpoints. */
export function encodeChoices({ endpoints: [first, second] }: Flow): number {
  return ENDPOINTS.indexOf(first) + ENDPOINTS.length * ENDPOINTS.indexOf(second)
}

/** Returns whether the chain `raw` lets a packet of a flow pass. `hasPort` is false for an ICMP error. */
export function passesRawChain({ chains }: Firewall, flow: Flow, link: Link, hasPort: boolean): boolean {
  const packet = { input: link, source: flow.source, destination: flow.destination, port: hasPort ? flow.port : null }
  const fields = ['input', 'source', 'destination', 'port'] as const
  const matches = (rule: FirewallRule) =>
    fields.every((field) => rule[field] === undefined || rule[field] === packet[field])

  return (chains.raw.rules.find(matches)?.verdict ?? chains.raw.policy) === 'accept'
}

/** Returns the table of a firewall in one IP family, in the syntax of nft. */
export function formatFirewall({ chains, isStateful }: Firewall, family: Family): string {
  const formatChain = (name: keyof typeof HOOKS) => {
    const isFilter = name === 'input' || name === 'forward'
    const rules = [
      ...(isStateful && isFilter ? STATEFUL_RULES : []),
      ...chains[name].rules.map((rule) => formatRule(rule, family)),
    ]
    const lines = [`type filter hook ${HOOKS[name]}; policy ${chains[name].policy};`, ...rules]
    return `  chain ${name} {\n    ${lines.join('\n    ')}\n  }`
  }

  const names = ['raw', 'mangle', 'input', 'forward'] as const
  return `table ${getNftFamily(family)} firewall {\n${names.map(formatChain).join('\n')}\n}`
}

/**
 * Returns all tables of a node except ours. kube-proxy chooses the second endpoint of a flow for packets whose TTL is at
 * most `secondChoiceTtl`.
 */
export function formatNodeRuleset(node: NodeNumber, firewall: Firewall, secondChoiceTtl: number): string {
  const tables = FAMILIES.flatMap((family) => [
    formatFirewall(firewall, family),
    formatKubeProxy(node, family, secondChoiceTtl),
    formatObserverTable(family),
  ])
  return ['flush ruleset', ...tables].join('\n')
}

const getNftFamily = (family: Family) => (family === 'ipv4' ? 'ip' : 'ip6')

function formatRule({ input, output, source, destination, port, verdict }: FirewallRule, family: Family): string {
  const ip = getNftFamily(family)
  const parts = [
    input && `iifname ${input}`,
    output && `oifname ${output}`,
    source && `${ip} saddr ${getAddress(source, family)}`,
    destination && `${ip} daddr ${getAddress(destination, family)}`,
    port && `meta l4proto { tcp, udp } th dport ${port}`,
    verdict,
  ]
  return parts.filter(Boolean).join(' ')
}

function formatKubeProxy(node: NodeNumber, family: Family, secondChoiceTtl: number): string {
  const ip = getNftFamily(family)
  const ttl = family === 'ipv4' ? 'ip ttl' : 'ip6 hoplimit'
  const addresses = ([...LOAD_BALANCER_ADDRESSES, 'clusterIp'] as const).map((name) => getAddress(name, family))
  const isForService = `${ip} daddr { ${addresses.join()} } meta l4proto { tcp, udp } th dport`

  const choices = ENDPOINTS.flatMap((endpoint, index) => {
    const address = getAddress(endpoint, family)
    const target = family === 'ipv4' ? address : `[${address}]`
    const masquerade = endpoint === `pod-${node}` ? '' : 'meta mark set 0x4000'
    const translate = `${masquerade} dnat to ${target}:${POD_PORT}`

    return [
      `${ttl} > ${secondChoiceTtl} meta l4proto { tcp, udp } th sport & ${FIRST_CHOICE_MASK} == ${index} ${translate}`,
      `${ttl} <= ${secondChoiceTtl} meta l4proto { tcp, udp } th sport & ${SECOND_CHOICE_MASK} == ${ENDPOINTS.length * index} ${translate}`,
    ]
  })

  return `table ${ip} proxy {
    chain endpoints { ${choices.join('; ')}; }
    chain services {
      type nat hook prerouting priority -100;
      ${isForService} ${RESTRICTED_PORT} ${ip} saddr != ${getAddress('client', family)} drop
      ${isForService} { ${SERVICE_PORT}, ${RESTRICTED_PORT} } goto endpoints
    }
    chain masquerading { type nat hook postrouting priority 100; meta mark & 0x4000 != 0 masquerade; }
  }`
}

/**
 * Counts the copies, which are the only untracked packets with the source port of a flow. It also drops the replies to
 * the flows, because a reset from the node would end a flow, or count as one of its deliveries.
 *
 * Before that, it counts the resets that the node sends on behalf of a Pod. Such a reset is illegal unless the firewall
 * has let its flow pass to a load balancer address. One of the node's own sockets is the only other sender of resets.
 */
function formatObserverTable(family: Family): string {
  const isFromFlow = `meta l4proto { tcp, udp } th sport >= ${FIRST_SOURCE_PORT}`
  const isReply = `meta l4proto { tcp, udp } th dport >= ${FIRST_SOURCE_PORT}`

  const ip = getNftFamily(family)
  const loadBalancers = LOAD_BALANCER_ADDRESSES.map((name) => getAddress(name, family))
  const isForSocket = `ct reply ${ip} saddr ${getAddress('node-1/uplink', family)}`

  return `table ${ip} observer {
    counter redispatched {}
    counter forwarded {}
    counter resets {}
    counter illegal_resets {}
    set admitted { type inet_service; flags dynamic; size 65535; }
    chain forward {
      type filter hook forward priority filter + 1;
      ct original ${ip} daddr { ${loadBalancers.join()} } meta l4proto tcp add @admitted { tcp sport }
    }
    chain judge_reset {
      ${isForSocket} return
      tcp dport @admitted counter name resets return
      counter name illegal_resets
    }
    chain input { type filter hook input priority raw; ${isReply} drop; }
    chain output {
      type filter hook output priority raw;
      tcp flags & rst != 0 ct status dnat ct direction reply jump judge_reset
      ${isReply} drop
      ct state untracked ${isFromFlow} oif lo counter name redispatched
      ct state untracked ${isFromFlow} oif != lo counter name forwarded
    }
  }`
}
