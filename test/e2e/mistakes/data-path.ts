// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which a node announces an address correctly, but does not deliver its traffic. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { waitForLeader, waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { mention } from '../../framework/mention.ts'
import { run } from '../../framework/netns/run-command.ts'
import { buildService, KUBECTL_METALLB_SYSTEM, POOL_ANNOTATION, STATUS_COMMAND } from './builders.ts'
import type { AdminShellFixture } from './fixture.ts'
import { waitForCommand } from './run-round.ts'
import {
  ALL_NODES,
  addDropRule,
  buildBgpService,
  buildL2Service,
  expectExplain,
  expectWarningEvent,
  formatRoutedIp,
  type MistakeScenario,
  removeDropRule,
  routeClientViaRouter,
  type ScenarioRound,
  selectNode,
  startWebPod,
} from './scenario.ts'

type DataPathFault = Required<Pick<MistakeScenario, 'name' | 'prepare' | 'inject' | 'repair'>> &
  Readonly<{
    service: string
    ip: string
    /** The announcing node that the diagnosis must name. */
    node: string
    /** The likely cause that the diagnosis must mention. */
    cause: RegExp
  }>

/** Scenarios are prepared concurrently, but a speaker runs only one on-demand probe at a time. */
let lastProbe: Promise<unknown> = Promise.resolve()

/**
 * Creates a scenario that breaks a Service after a client and a probe have reached it, so that only a repeated probe can
 * detect the fault.
 */
function createDataPathScenario({ name, service, ip, node, cause, ...steps }: DataPathFault): MistakeScenario {
  const namesNode = mention(`through ${node}`)
  const namesOtherNode = new RegExp(`through (?!${node})node-`, 'i')

  return {
    name,
    async prepare(admin) {
      await steps.prepare(admin)
      await admin.waitForClient(ip, 'succeeds')

      const line = `kubectl metallb doctor --probe=default/${service}`
      const contains = [mention(`--probe reached default/${service}`)]
      const probe = () => waitForCommand(admin, { line, status: 0, contains })
      lastProbe = lastProbe.then(probe, probe)
      await lastProbe
    },
    inject: steps.inject,
    finding: {
      code: 'dataPathFailed',
      concerns: [`Service default/${service}`],
      contains: [namesNode, cause],
      lacks: namesOtherNode,
    },
    commands: [
      expectWarningEvent(service, namesNode),
      { ...expectExplain(`service ${service}`, namesNode, cause), lacks: /9443/ },
    ],
    verify: (admin) => admin.waitForClient(ip, 'fails'),
    async repair(admin) {
      await steps.repair(admin)
      await admin.waitForClient(ip, 'succeeds')
    },
  }
}

/**
 * Returns the steps for a host firewall that drops forwarded packets from the LAN. The rule matches only one address, so
 * that concurrent scenarios stay independent.
 */
function dropForwardedPackets(service: string, ip: string, node: string) {
  const destination = `ct original ${ip.includes(':') ? 'ip6' : 'ip'} daddr ${ip}`
  const rule = `iifname eth0 ct status dnat ct direction original ${destination}`
  const dropRule = { nodes: [node], table: `inet ${service}`, hook: 'forward', rule }
  return {
    service,
    ip,
    node,
    cause: mention('firewall'),
    inject: (admin: AdminShellFixture) => addDropRule(admin, dropRule),
    repair: (admin: AdminShellFixture) => removeDropRule(admin, dropRule),
  }
}

const IPV6_BACKEND = { ip: 'fd00:1::10', port: 8086 }

/**
 * Adds an IPv6 network to the LAN, and returns an EndpointSlice for a web server in it. The Pods have no IPv6 addresses,
 * so the server runs in this process. kube-proxy translates and masquerades its traffic like that of a Pod.
 */
async function startIpv6Backend({ cluster }: AdminShellFixture, service: string): Promise<object> {
  await run(['ip', 'address', 'add', `${IPV6_BACKEND.ip}/64`, 'dev', 'switch', 'nodad'])
  for (const host of [cluster.client, ...cluster.nodes.map((node) => node.host)]) {
    const address = `fd00:1::${host.config.address.split('.').at(-1)}/64`
    await host.run(['ip', 'address', 'add', address, 'dev', 'eth0', 'nodad'])
  }
  for (const { host } of cluster.nodes) await host.run(['sh', '-c', 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding'])
  const server = createServer((_, response) => response.end('ok')).listen(IPV6_BACKEND.port, IPV6_BACKEND.ip)
  await once(server.unref(), 'listening')
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: service, namespace: 'default', labels: { 'kubernetes.io/service-name': service } },
    addressType: 'IPv6',
    ports: [{ name: '', port: IPV6_BACKEND.port }],
    endpoints: [{ addresses: [IPV6_BACKEND.ip], conditions: { ready: true } }],
  }
}

/**
 * A round of its own. A second failure on the node would be diagnosed as one fault of that node, and the ARP probes of
 * the Layer 2 round would compete for the rate limit.
 */
export const IPV6_FIREWALL_ROUND: ScenarioRound = {
  name: 'a firewall in the IPv6 data path',
  scenarios: [
    createDataPathScenario({
      name: 'status reports a Layer 2 node whose firewall drops forwarded IPv6 packets',
      async prepare(admin) {
        const service = { selector: undefined, ipFamilies: ['IPv6'] }
        await admin.apply(
          await startIpv6Backend(admin, 'dropped6'),
          ...buildL2Service('dropped6', 'fd00:1::240/128', { advertisement: selectNode('node-3'), service }),
        )
      },
      ...dropForwardedPackets('dropped6', 'fd00:1::240', 'node-3'),
    }),
  ],
}

/** Starts router 4, which spreads the client's connections over all next hops. */
async function startMultipathRouter(admin: AdminShellFixture) {
  const router = await admin.startRouter(4, 64500)
  await routeClientViaRouter(admin, 4)
  return router
}

const POLICY_RULE = { nodes: ['node-2'], table: 'inet isolated', hook: 'forward' }

export const FIREWALL_ROUND: ScenarioRound = {
  name: 'firewalls in the data path',
  scenarios: [
    {
      ...createDataPathScenario({
        name: 'status reports a Layer 2 node whose firewall drops forwarded packets',
        prepare: (admin) =>
          admin.apply(...buildL2Service('dropped', '192.168.1.170/32', { advertisement: selectNode('node-1') })),
        ...dropForwardedPackets('dropped', '192.168.1.170', 'node-1'),
      }),
      isRepresentative: true,
    },
    createDataPathScenario({
      name: 'status reports the one of three BGP next hops whose firewall drops forwarded packets',
      async prepare(admin) {
        await startMultipathRouter(admin)
        await admin.apply(...buildBgpService('multipath', 4))
      },
      ...dropForwardedPackets('multipath', formatRoutedIp(4), 'node-2'),
    }),
    createDataPathScenario({
      name: "status reports a NetworkPolicy that admits only the Pods' own namespace",
      service: 'isolated',
      ip: '192.168.1.171',
      node: 'node-3',
      cause: /NetworkPolicy/,
      async prepare(admin) {
        await startWebPod(admin, 'isolated', 'node-2')
        const options = { advertisement: selectNode('node-3'), service: { selector: { app: 'isolated' } } }
        await admin.apply(...buildL2Service('isolated', '192.168.1.171/32', options))
      },
      // This cluster does not enforce NetworkPolicies, so the test adds the rule that a network plugin would write.
      async inject(admin) {
        await admin.apply({
          apiVersion: 'networking.k8s.io/v1',
          kind: 'NetworkPolicy',
          metadata: { name: 'same-namespace', namespace: 'default' },
          spec: { podSelector: { matchLabels: { app: 'isolated' } }, ingress: [{ from: [{ podSelector: {} }] }] },
        })
        const podIp = await admin.mustRun("kubectl get pod isolated -o 'jsonpath={.status.podIP}'")
        await addDropRule(admin, { ...POLICY_RULE, rule: `ip daddr ${podIp.trim()} ct state new` })
      },
      async repair(admin) {
        await admin.run('kubectl delete networkpolicy same-namespace')
        await removeDropRule(admin, POLICY_RULE)
      },
    }),
  ],
}

/**
 * Creates a round in which a Service is created or changed while its router is down, and a next hop fails afterwards.
 * Only the return of the sessions may start the probes, so the round has no other scenario and no `doctor --probe`.
 */
function createRouterOutageRound(service: 'created' | 'changed'): ScenarioRound {
  const { ip, inject, repair } = dropForwardedPackets(service, formatRoutedIp(4), 'node-2')
  const scenario: MistakeScenario = {
    name: `status reports a failing next hop of a Service that was ${service} while the router was down`,
    async prepare(admin) {
      const waitForSessions = (count: number) =>
        admin.waitForOutput(STATUS_COMMAND, new RegExp(`\\b${count} of 3 established`, 'i'))

      const router = await startMultipathRouter(admin)
      await admin.apply(...buildBgpService(service, 4))
      if (service === 'created') await admin.mustRun(`kubectl delete service ${service}`)
      await waitForSessions(3)

      // The Service is created or changed while all sessions are down.
      await router.stop()
      await waitForSessions(0)
      await admin.apply(buildService(service, { [POOL_ANNOTATION]: service }, {}, { labels: { revision: '2' } }))
      await waitForCommand(admin, expectExplain(`service ${service}`, /noSession/))

      // The return of the sessions must start the probes.
      await startMultipathRouter(admin)
      await waitForSessions(3)
      await admin.waitForClient(ip, 'succeeds')
      const contains = ALL_NODES.map((node) => mention(`connects through ${node}`))
      const line = `kubectl metallb explain service ${service}`
      await waitForCommand(admin, { line, contains }, performance.now() + PROBE_REPORT_TIMEOUT_MS)
    },
    inject,
    finding: {
      code: 'dataPathFailed',
      concerns: [`Service default/${service}`],
      contains: [mention('through node-2')],
    },
    verify: (admin) => admin.waitForClient(ip, 'fails'),
    repair,
  }
  return { name: `a Service that is ${service} during a router outage`, scenarios: [scenario] }
}

/** Speakers publish successful probes once a minute. */
const PROBE_REPORT_TIMEOUT_MS = 90_000

export const ROUTER_OUTAGE_ROUNDS = [createRouterOutageRound('changed'), createRouterOutageRound('created')]

const POD_ROUTE_RULE = { nodes: ['node-1'], table: 'inet unrouted', hook: 'forward' }

/** Runs apart from the firewall round, whose NetworkPolicy and failures on the same node would change the advice. */
export const POD_ROUTE_ROUND: ScenarioRound = {
  name: 'a broken path between nodes',
  scenarios: [
    {
      ...createDataPathScenario({
        name: "explain blames no NetworkPolicy if there is none and a node cannot reach another node's Pod",
        service: 'unrouted',
        ip: '192.168.1.173',
        node: 'node-1',
        cause: mention('firewall'),
        async prepare(admin) {
          await startWebPod(admin, 'unrouted', 'node-2')
          const options = { advertisement: selectNode('node-1'), service: { selector: { app: 'unrouted' } } }
          await admin.apply(...buildL2Service('unrouted', '192.168.1.173/32', options))
        },
        async inject(admin) {
          const podIp = await admin.mustRun("kubectl get pod unrouted -o 'jsonpath={.status.podIP}'")
          await addDropRule(admin, { ...POD_ROUTE_RULE, rule: `ip daddr ${podIp.trim()}` })
        },
        repair: (admin) => removeDropRule(admin, POD_ROUTE_RULE),
      }),
      // The ABOUT section quotes docs/reference/errors.md, which lists every cause.
      commands: [
        { ...expectExplain('service unrouted', mention('through node-1')), lacks: /(?<!ABOUT .*)NetworkPolic/ },
      ],
    },
  ],
}

/** Replaces the controller by one on another node if it runs on the given one. */
async function moveLeaderAwayFrom(admin: AdminShellFixture, node: string): Promise<void> {
  const leader = await waitForLeader(admin.cluster)
  if ((await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} get pod ${leader} -o wide`)).includes(` ${node} `)) {
    await admin.mustRun(`kubectl cordon ${node} && ${KUBECTL_METALLB_SYSTEM} delete pod ${leader}`)
    await waitForLeader(admin.cluster, (holder) => holder !== leader)
    await admin.mustRun(`kubectl uncordon ${node}`)
    await waitForReadyPods(admin.cluster, 'deployments', 'controller', 1)
  }
  await waitForCommand(admin, { line: STATUS_COMMAND, status: 0, contains: [] })
}

export const KUBE_PROXY_ROUND: ScenarioRound = {
  name: 'a failure of kube-proxy',
  scenarios: [
    createDataPathScenario({
      name: 'status reports an announcing node on which kube-proxy hangs and its rules are gone',
      service: 'unproxied',
      ip: '192.168.1.172',
      node: 'node-3',
      cause: /kube-proxy/,
      async prepare(admin) {
        // The node's Pods also lose the cluster IP of the API server. A change of leader is not the subject here.
        await moveLeaderAwayFrom(admin, 'node-3')
        await admin.apply(...buildL2Service('unproxied', '192.168.1.172/32', { advertisement: selectNode('node-3') }))
      },
      async inject(admin) {
        admin.getNode('node-3').signalProxy('SIGSTOP')
        await admin.getNode('node-3').host.run(['nft', 'delete table ip kube-proxy'])
      },
      async repair(admin) {
        // A restart writes all rules at once, while the old process would wait for its next periodic sync.
        admin.getNode('node-3').signalProxy('SIGKILL')
        await admin.getNode('node-3').switchProxyMode('nftables')
      },
    }),
  ],
}
