// SPDX-License-Identifier: Apache-2.0
/** Tests the speaker's traffic metrics with the real nftables agent on node-1, and compares them with tcpdump. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { mock, type TestContext } from 'node:test'
import { listAddressEntries, listGatewayEntries } from '../../../src/features/return-path/speaker/nftables-entries.ts'
import { MIN_PAUSE_MS } from '../../../src/features/traffic/speaker/counter-poller.ts'
import { type Clock, systemClock } from '../../../src/lib/clock.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import {
  AGENT_STATUS_REPORT_BYTES,
  encodeAgentCommand,
  encodeTableEntryRecord,
  encodeWholeRecord,
} from '../../../src/nftables-agent/agent-protocol.ts'
import {
  encodeTrafficKey,
  TRAFFIC_MESSAGE_BYTES,
  type TrafficReading,
  TrafficReadingDecoder,
  toTrafficEntry,
} from '../../../src/nftables-agent/traffic-protocol.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { buildTrafficMetrics } from '../../framework/builders/speaker/traffic-metrics-fixture.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildAddressCommands,
  buildKubeProxyRules,
  buildNetnsCommand,
  buildNetworkWithOffload,
  listNftObjects,
  routeServicesToNode,
  SERVICE_IPS,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  buildSctpInit,
  buildSegment,
  sendRawPackets,
  TCP_FLAGS,
} from '../../framework/nftables/conn-forwarding-forged-packets.ts'
import {
  addTraffic,
  assertCountersMatchCapture,
  exchangeData,
  NO_TRAFFIC,
  parseTraffic,
  startCapture,
  startEchoServer,
  type Traffic,
} from './traffic-metrics-fixture.ts'

/** The Service ports, each of which leads to another kind of endpoint. */
const PORTS = { pod: 90, hostNetwork: 91, bridgedPod: 92 } as const
const EXTRA_PROXY_RULES = `table inet proxy { chain services {
  ip daddr ${SERVICE_IPS[0]} meta l4proto { tcp, udp, sctp } dnat ip to th dport map { 90: 10.244.1.2, 91: 10.0.0.1, 92: 10.245.0.2 }
  ip6 daddr ${SERVICE_IPS[1]} meta l4proto { tcp, udp } dnat ip6 to th dport map { 90: fd02:1::2, 91: fd00::1, 92: fd03::2 }
}; }`

/** Starts the agent and the endpoints. Returns the agent, and each path to an endpoint with a capture of it. */
async function startNode(t: TestContext, binary: string) {
  // Without offload, a veth would split merged segments between a capture and the counters.
  const [agent] = await buildNetworkWithOffload()
  t.after(stopForwardingFixture)
  await run(['ip', '-batch', '-'], 'netns add bridged-2\nnetns add bridged-3')
  await runIpBatch('node-1', [
    'link add cni0 type bridge mcast_snooping 0 nf_call_iptables 1 nf_call_ip6tables 1',
    ...buildAddressCommands('cni0', '10.245.0.1/24', 'fd03::1'),
    ...[2, 3].map((pod) => `link add veth${pod} up master cni0 type veth peer name eth0 netns bridged-${pod}`),
  ])
  for (const pod of [2, 3]) {
    const routes = ['route add default via 10.245.0.1', 'route add ::/0 via fd03::1']
    await runIpBatch(`bridged-${pod}`, [
      ...buildAddressCommands('eth0', `10.245.0.${pod}/24`, `fd03::${pod}`),
      ...routes,
    ])
  }
  await runIpBatch('router', ['route add 10.245.0.0/24 via 10.0.0.1'])
  const [routerCapture, loopbackCapture, podCapture, bridgedCapture] = await Promise.all([
    startCapture('router', 'switch', Object.values(PORTS)),
    startCapture('node-1', 'lo', Object.values(PORTS)),
    startCapture('pod-1', 'eth0', Object.values(PORTS)),
    startCapture('bridged-3', 'eth0', Object.values(PORTS)),
    startEchoServer('pod-1', PORTS.pod),
    startEchoServer('node-1', PORTS.hostNetwork),
    startEchoServer('bridged-2', PORTS.bridgedPod),
    applyNftScript('node-1', EXTRA_PROXY_RULES),
    routeServicesToNode(1),
    agent.restart([binary]),
  ])
  const paths = [
    { client: 'router', endpoint: 'pod', protocol: 'tcp', readCapture: routerCapture },
    { client: 'router', endpoint: 'pod', protocol: 'udp', readCapture: routerCapture },
    { client: 'router', endpoint: 'hostNetwork', protocol: 'tcp', readCapture: routerCapture },
    { client: 'node-1', endpoint: 'pod', protocol: 'udp', readCapture: podCapture },
    { client: 'node-1', endpoint: 'hostNetwork', protocol: 'tcp', readCapture: loopbackCapture },
    { client: 'bridged-3', endpoint: 'pod', protocol: 'udp', readCapture: bridgedCapture },
    { client: 'bridged-3', endpoint: 'bridgedPod', protocol: 'tcp', readCapture: bridgedCapture },
  ] as const
  return { agent, paths }
}

/** Starts the traffic metrics of a new speaker, with one Service for each protocol on the same addresses. */
async function startSpeaker(socketPath: string) {
  const client = new NftablesAgentClient({
    socketPath,
    tables: ['traffic', 'returnPath'],
    clock: systemClock,
    onChange() {},
  })
  const reads = mock.method(client, 'readTraffic').mock
  let finishedReads = 0
  const clock: Clock = {
    ...systemClock,
    after(delayMs, fire) {
      if (delayMs !== MIN_PAUSE_MS) return systemClock.after(delayMs, fire)
      // This pause follows each read, and would only slow down the tests.
      finishedReads = reads.callCount()
      return systemClock.after(0, fire)
    },
  }
  const { feature, metrics, plan } = buildTrafficMetrics({ agent: client, clock })
  /** Returns the metrics of a Service after a new read of the counters, or undefined if that fails. */
  const scrape = async (name: string) => {
    const earlierReads = reads.callCount()
    feature.onAgentChange()
    await waitForCondition('a new read has finished', () => finishedReads > earlierReads)
    return parseTraffic(await metrics.render(), `default/${name}`)
  }
  const setPorts = (name: string, protocol: string, ports: readonly number[]) =>
    plan({ key: `default/${name}`, ips: SERVICE_IPS, ports: ports.map((port) => ({ protocol, port })) })
  for (const name of ['tcp', 'udp', 'sctp']) setPorts(name, name.toUpperCase(), [80, ...Object.values(PORTS)])
  client.start()
  await client.waitUntilWritten()
  const close = () => [feature, client].map((one) => one.close())
  return { client, scrape, setPorts, close }
}

/** The router drops replies to this source. */
const SOURCE = '198.18.0.1'
let nextSourcePort = 1000

/** Sends a SYN of 40 bytes for each new connection to port 80, and waits until the Pod has received them. */
async function sendSyns(count: number): Promise<void> {
  const packets = Array.from({ length: count }, () =>
    buildSegment({ source: SOURCE, sourcePort: nextSourcePort++, flags: TCP_FLAGS.syn }),
  )
  await sendRawPackets('router', packets)
  await waitForCondition('conntrack has the last connection', async () => {
    const entries = await run(buildNetnsCommand('node-1', 'conntrack', '--dump', '--src', SOURCE))
    return entries.includes(`sport=${nextSourcePort - 1} `)
  })
}

const encodePut = (port: number) =>
  encodeTableEntryRecord('traffic', toTrafficEntry(encodeTrafficKey(mustParseIp(SERVICE_IPS[0]), 'UDP', port)))

/** Runs the steps as subtests of `t`. `binary` is the path of the nftables agent. */
export async function runTrafficMetricsScenario(t: TestContext, binary: string): Promise<void> {
  const { agent, paths } = await startNode(t, binary)
  let speaker = await startSpeaker(agent.socketPath)
  t.after(() => speaker.close())

  async function readService(name: string): Promise<Traffic> {
    return await pollUntil(
      () => speaker.scrape(name),
      () => 'the counters cannot be read',
      TIMEOUT_MS,
    )
  }

  /** Asserts that `action` adds this many SYNs to a Service. The Pod's retransmitted replies are ignored. */
  async function assertSynsAdded(name: string, count: number, action: () => Promise<unknown>): Promise<void> {
    const before = await readService(name)
    await action()
    const { packetsIn, bytesIn, connections } = addTraffic(await readService(name), before, -1)
    assert.deepEqual({ packetsIn, bytesIn, connections }, { packetsIn: count, bytesIn: 40 * count, connections: count })
  }

  for (const { client, endpoint, protocol, readCapture } of paths) {
    await t.test(`the counters equal a capture for ${protocol} from ${client} to a ${endpoint} endpoint`, async () => {
      const sources = { readCounters: () => readService(protocol), readCapture, connections: SERVICE_IPS.length }
      await assertCountersMatchCapture(sources, () => exchangeData(client, protocol, PORTS[endpoint], SERVICE_IPS))
    })
  }

  await t.test('replies that the return path redirects to a gateway are counted once', async () => {
    await runIpBatch('router', [
      'link add dmz type veth peer name dmz netns node-1',
      ...buildAddressCommands('dmz', '10.2.0.254/24', 'fd04::254'),
      `route replace ${SERVICE_IPS[0]} via 10.2.0.1 src 198.51.100.1`,
    ])
    await runIpBatch('node-1', buildAddressCommands('dmz', '10.2.0.1/24', 'fd04::1'))
    const gateway = mustParseIp('10.2.0.254')
    const route = { slot: 1, gateway, interfaceName: 'dmz', method: 'duplicate', isReachable: true, mac: null } as const
    const entries = [...listGatewayEntries(route), ...listAddressEntries(mustParseIp(SERVICE_IPS[0]), route)]
    speaker.client.setEntries('returnPath', 'gateway', entries)
    await speaker.client.waitUntilWritten()
    const readCapture = await startCapture('router', 'dmz', [PORTS.pod])
    const sources = { readCounters: () => readService('udp'), readCapture, connections: 1 }
    await assertCountersMatchCapture(sources, () => exchangeData('router', 'udp', PORTS.pod, [SERVICE_IPS[0]]))
    speaker.client.setEntries('returnPath', 'gateway', [])
    await routeServicesToNode(1)
  })

  await t.test('an SCTP packet is counted for the Service that has the SCTP port', async () => {
    assert.deepEqual(await readService('sctp'), NO_TRAFFIC)
    await sendRawPackets('router', [buildSctpInit(SOURCE, PORTS.pod)])
    await waitForCondition('the INIT is counted', async () => (await readService('sctp')).packetsIn > 0)
    const { packetsIn, bytesIn, connections } = await readService('sctp')
    assert.deepEqual({ packetsIn, bytesIn, connections }, { packetsIn: 1, bytesIn: 52, connections: 1 })
  })

  await t.test(
    'neither a retransmitted SYN nor a packet in the middle of a connection is a new connection',
    async () => {
      const before = await readService('tcp')
      const syn = buildSegment({ source: SOURCE, sourcePort: 900, flags: TCP_FLAGS.syn })
      await sendRawPackets('router', [syn, syn, syn, buildSegment({ source: SOURCE, sourcePort: 901 })])
      await waitForCondition(
        'all are counted',
        async () => (await readService('tcp')).packetsIn === before.packetsIn + 4,
      )
      assert.equal((await readService('tcp')).connections, before.connections + 1)
    },
  )

  await t.test(
    'a Service keeps the unread traffic of a port that it gives up, and the element is then deleted',
    async () => {
      await assertSynsAdded('tcp', 3, async () => {
        await sendSyns(3)
        speaker.setPorts('tcp', 'TCP', [PORTS.pod])
        await speaker.client.waitUntilWritten()
      })
      await speaker.client.waitUntilWritten()
      assert.doesNotMatch(await listNftObjects('node-1', 'table', 'ip', 'metallb_traffic'), / 80 \. tcp/)
    },
  )

  await t.test('a port that comes back counts from zero, even beyond its former value', async () => {
    await assertSynsAdded('tcp', 10, async () => {
      speaker.setPorts('tcp', 'TCP', [80])
      await speaker.client.waitUntilWritten()
      await sendSyns(10)
    })
  })

  await t.test('when a port moves, the former Service gets the earlier traffic and the new one the later', async () => {
    await assertSynsAdded('tcp', 2, async () => {
      await sendSyns(2)
      speaker.setPorts('moved', 'TCP', [80])
      speaker.setPorts('tcp', 'TCP', [])
    })
    await assertSynsAdded('tcp', 0, () => assertSynsAdded('moved', 4, () => sendSyns(4)))
    assert.equal((await readService('moved')).connections, 4)
  })

  await t.test('traffic is not lost while the agent is down, and reads fail meanwhile', async () => {
    await assertSynsAdded('moved', 5, async () => {
      await sendSyns(2)
      agent.process.signal('SIGKILL')
      await agent.process.waitForExit()
      assert.equal(await speaker.scrape('moved'), undefined)
      await sendSyns(3)
      await agent.restart([binary])
    })
  })

  await t.test('a saved ruleset loads again, and the counters that it restores are not added', async () => {
    const saved = await listNftObjects('node-1', 'ruleset')
    await assertSynsAdded('moved', 2, () => sendSyns(2))
    await assertSynsAdded('moved', 0, () => applyNftScript('node-1', `flush ruleset\n${saved}`))
    await assertSynsAdded('moved', 1, () => sendSyns(1))
  })

  await t.test('the totals continue after nft flush ruleset', async () => {
    await assertSynsAdded('moved', 30, async () => {
      await applyNftScript('node-1', `flush ruleset\n${buildKubeProxyRules(1)}`)
      await waitForCondition('the agent has written the table again', async () => {
        return /metallb_traffic {\s+set alive {[^}]*elements/.test(await listNftObjects('node-1', 'ruleset', 'ip'))
      })
      await sendSyns(30)
    })
  })

  await t.test('a new speaker starts from zero, although the kernel keeps its counters', async () => {
    speaker.close()
    speaker = await startSpeaker(agent.socketPath)
    assert.deepEqual(await readService('tcp'), NO_TRAFFIC)
    await assertSynsAdded('tcp', 2, () => sendSyns(2))
  })

  await t.test(
    'the agent keeps writing rules while a speaker does not read a large report, and then delivers it',
    async () => {
      speaker.close()
      const ports = Array.from({ length: 5000 }, (_, index) => index + 1000)
      agent.process.signal('SIGKILL') // It would delete the elements, which the next agent adopts.
      const elements = ports.map((port) => `${SERVICE_IPS[0]} . ${port} . udp counter packets 1 bytes 100`)
      await applyNftScript('node-1', `add element ip metallb_traffic traffic_in { ${elements.join(', ')} }`)
      await agent.restart([binary])
      const [commit, read] = [encodeAgentCommand('commit'), encodeAgentCommand('readTraffic')]
      const socket = connect(agent.socketPath).pause()
      socket.write(Buffer.concat([encodeWholeRecord(['traffic']), ...ports.map(encodePut), commit, read]))
      await waitForCondition(
        'the report fills the socket',
        () => socket.read(0) === null && socket.readableLength > 1000,
      )
      socket.write(Buffer.concat([encodePut(7), commit]))
      await waitForCondition('the agent has written the next entry', async () => {
        const command = [
          'nft',
          'get',
          'element',
          'ip',
          'metallb_traffic',
          'traffic_in',
          `{ ${SERVICE_IPS[0]} . 7 . udp }`,
        ]
        return await run(buildNetnsCommand('node-1', ...command)).then(Boolean, () => false)
      })
      const decoder = new TrafficReadingDecoder()
      let [unread, reading]: [Buffer, TrafficReading?] = [Buffer.alloc(0)]
      socket.on('data', (chunk: Buffer) => (unread = Buffer.concat([unread, chunk]))).resume()
      while (!reading) {
        if (unread.length < AGENT_STATUS_REPORT_BYTES) await once(socket, 'data')
        else if (TrafficReadingDecoder.accepts(unread)) {
          ;[reading, unread] = [decoder.push(unread), unread.subarray(TRAFFIC_MESSAGE_BYTES)]
        } else unread = unread.subarray(AGENT_STATUS_REPORT_BYTES)
      }
      assert.equal(reading.ok && [...reading.ports].length, ports.length)
      socket.destroy()
      await agent.stop()
    },
  )
}
