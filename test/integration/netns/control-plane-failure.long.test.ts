// SPDX-License-Identifier: Apache-2.0
/** Tests a running control-plane speaker against failures of its own Pod and node, broken servers and hostile clients. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { suite, test } from 'node:test'
import { systemClock as clock } from '../../../src/lib/clock.ts'
import { CONTROL_PLANE_PORTS } from '../../../src/model/node/control-plane.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import { DETECTOR_GRACE_MS } from '../../../src/speaker/membership/config.ts'
import { mention } from '../../framework/mention.ts'
import { FAMILIES, type Host, Subnet, startPair, TABLE } from '../../framework/netns/control-plane-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'

const BROKEN_MODES = ['garbage', 'slowHeaders', 'endlessBody', 'upgrade', 'informational'] as const

async function startSingleNode(subnet: Subnet): Promise<Readonly<{ node: Host; client: Host }>> {
  const [node, client] = await Promise.all([subnet.addNode(1), subnet.addClient()])
  node.startPod()
  await client.waitForAnswer(node)
  return { node, client }
}

suite('a running control-plane speaker', { concurrency: 4 }, () => {
  test('hands the VIP over when its agent dies, and loses it and its rules when it dies itself', async (t) => {
    const subnet = new Subnet(t)
    const { owner, other, client } = await startPair(subnet)
    await owner.stop('SIGKILL', ['nftables-agent'])
    assert.match(await owner.waitForPhase('Blocked', 'agentFailed'), mention('container nftables-agent'))
    await client.waitForAnswer(other)
    owner.startPod()
    await subnet.waitForOwner([owner, other])
    await other.stop('SIGKILL', ['speaker'])
    await subnet.waitFor('the table is deleted', async () => !(await other.listTables()).includes(TABLE))
    for (const from of [client, other]) await from.waitForAnswer(owner)
    other.startPod()
    await other.waitForAnswer(other)
  })

  test('takes over the VIP of a dead node without a grace period', async (t) => {
    const { owner, other, client } = await startPair(new Subnet(t))
    await sleep(2000) // By then the BFD session is up.
    const diedMs = performance.now()
    await Promise.all([owner.run('ip link set eth0 down'), owner.stop('SIGKILL')])
    await other.waitForStatus('has the VIP', (status) => status.owner === other.name)
    const elapsedMs = performance.now() - diedMs
    assert.ok(elapsedMs < DETECTOR_GRACE_MS, `${elapsedMs} ms`)
    await client.waitForAnswer(other)
  })

  test('wins back the clients of a lost node, which may have announced the VIP before it became passive', async (t) => {
    const subnet = new Subnet(t, 'IPv4', 3)
    const nodes = await Promise.all([1, 2, 3].map((number) => subnet.addNode(number)))
    const client = await subnet.addClient()
    for (const node of nodes) node.startPod()
    const owner = await subnet.waitForOwner(nodes)
    const lost = nodes.find((node) => node !== owner) ?? assert.fail()
    const misdirect = () => client.run(`ip neighbor replace ${subnet.vip} lladdr ${lost.mac} nud stale dev eth0`)
    const knowsOwner = async () => (await client.run(`ip neighbor show ${subnet.vip}`)).includes(owner.mac)
    await subnet.waitFor('the first announcements have ended', async () => {
      await misdirect()
      await sleep(2000)
      return !(await knowsOwner())
    })
    await lost.stopPod('SIGKILL')
    await subnet.waitFor('the owner announces the VIP again', knowsOwner)
  })

  test('becomes passive in a partition before the memberlist declares the other nodes dead', async (t) => {
    const subnet = new Subnet(t, 'IPv4', 3)
    const nodes = await Promise.all([1, 2, 3].map((number) => subnet.addNode(number)))
    for (const node of nodes) node.startPod()
    const owner = await subnet.waitForOwner(nodes)
    const speaker = owner.getProcess('speaker')
    await owner.stop('SIGKILL', ['server'])

    const { length } = speaker.log
    await owner.run(`nft 'table ip cut { chain in { type filter hook input priority 0; iifname eth0 drop; }; }'`)
    const findPassiveOffset = () => speaker.log.slice(length).search(mention('sees neither'))
    await subnet.waitFor('the owner is passive', () => findPassiveOffset() >= 0)

    const earlierLines = speaker.log.slice(length, length + findPassiveOffset()).split('\n')
    const memberChanges = earlierLines.filter((line) => line.includes('"event":"member"'))
    for (const line of memberChanges) assert.match(line, mention('alive'))
  })

  test('hands the VIP over while its agent hangs', async (t) => {
    const subnet = new Subnet(t)
    const { owner, other, client } = await startPair(subnet)
    owner.getProcess('nftables-agent').signal('SIGSTOP')
    await owner.stop('SIGKILL', ['server'])
    await client.waitForAnswer(other)
    assert.match(await owner.waitForPhase('Blocked', 'agentFailed'), mention('not answered'))
    owner.getProcess('nftables-agent').signal('SIGCONT')
    await owner.waitForPhase('Active')
    await owner.waitForAnswer(other)
  })

  test('rejoins after a crash although the clock of its node has gone back by decades', async (t) => {
    const subnet = new Subnet(t)
    const { owner, other, client } = await startPair(subnet)
    await owner.stopPod('SIGKILL')
    const setClock = 'Date.now=()=>Math.floor(performance.now());console.log(new(Date)(Date.now()))'
    owner.startPod({ env: [`NODE_OPTIONS=--import=data:text/javascript,${setClock}`] })
    await owner.getProcess('speaker').waitForLog('1970-01-01', 20_000)
    await subnet.waitForOwner([owner, other])
    await other.stopPod('SIGKILL')
    await subnet.waitForOwner([owner])
    await client.waitForAnswer(owner)
  })

  test('keeps the VIP and names a host that claims it with gratuitous ARP', async (t) => {
    const subnet = new Subnet(t)
    const [{ node, client }, forger] = await Promise.all([startSingleNode(subnet), subnet.addClient(1)])
    forger.start('arping', ['arping', '-U', '-W', '0.01', '-i', 'eth0', '-S', subnet.vip, subnet.vip])
    assert.match(await node.waitForPhase('Active', 'addressInUse'), new RegExp(forger.mac))
    await forger.stop('SIGKILL')
    assert.deepEqual(await client.listVipHolders(), [node.mac])
    await client.run('ip neighbor flush all')
    await client.waitForAnswer(node)
  })

  test('loses the VIP while it is suspended, and does not answer for it afterwards', async (t) => {
    const subnet = new Subnet(t)
    const { owner, other, client } = await startPair(subnet)
    owner.getProcess('speaker').signal('SIGSTOP')
    await client.waitForAnswer(other)
    owner.getProcess('speaker').signal('SIGCONT')
    const elected = await subnet.waitForOwner([owner, other])
    await subnet.waitFor('only the owner answers', async () => (await client.listVipHolders()).join() === elected.mac)
    await client.waitForAnswer(elected)
  })

  test('answers ARP requests for the VIP whenever it runs, if all speakers are suspended again and again', async (t) => {
    const subnet = new Subnet(t)
    const { owner, other, client } = await startPair(subnet)
    const speakers = [owner, other].map((node) => node.getProcess('speaker'))
    for (let pause = 1; pause <= 5; pause++) {
      for (const speaker of speakers) speaker.signal('SIGSTOP')
      // The only request arrives during the pause, so a speaker that resumes in silence never answers it.
      const command = ['stdbuf', '-oL', 'arping', '-c1', '-C1', '-W10', '-i', 'eth0', subnet.vip]
      const arping = client.start(`arping-${pause}`, command)
      await arping.waitForLog('ARPING', 20_000)
      await sleep(500)
      assert.equal(arping.hasExited, false, arping.describe())
      for (const speaker of speakers) speaker.signal('SIGCONT')
      await subnet.waitFor('arping exits', () => arping.hasExited)
      assert.match(arping.log, new RegExp(`from ${owner.mac}`), `no reply after pause ${pause}`)
    }
  })

  test('restores its rules, and shares the node with the ordinary nftables agent', async (t) => {
    const subnet = new Subnet(t)
    const { node, client } = await startSingleNode(subnet)
    await node.run('nft flush ruleset')
    await client.waitForAnswer(node)
    await node.run(`nft flush map ip ${TABLE} targets`)
    await client.waitForAnswer(node)

    const socketPath = node.resolveFile('ordinary.socket')
    node.start('ordinary', [AGENT_BINARY, `--socket=${socketPath}`])
    const ordinary = new NftablesAgentClient({ socketPath, tables: ['ping'], clock, onChange() {} })
    t.after(() => ordinary.close())
    const listHandles = async (name: string) =>
      (await node.run('nft --handle list ruleset')).match(new RegExp(`^table ip ${name} .*`, 'gm'))?.join()
    const ours = await listHandles(TABLE)
    ordinary.setEntries('ping', 'node', [
      { type: 0, ip: { family: 'ipv4', bits: 1n }, values: [Uint8Array.of(10, 0, 0, 1)] },
    ])
    ordinary.start()
    await ordinary.waitUntilWritten()
    const theirs = await listHandles('metallb_ping')
    assert.ok(ours && theirs)
    assert.equal(await listHandles(TABLE), ours)
    await node.stopPod()
    await node.run(`${AGENT_BINARY} --control-plane --remove`)
    node.startPod()
    await client.waitForAnswer(node)
    assert.equal(await listHandles('metallb_ping'), theirs)
    const restarted = await listHandles(TABLE)
    await ordinary.remove()
    await node.run(`${AGENT_BINARY} --remove`)
    assert.deepEqual([await listHandles(TABLE), await listHandles('metallb_ping')], [restarted, undefined])
  })

  test('avoids a server that does not speak proper HTTP, and returns when it does', async (t) => {
    const subnet = new Subnet(t, 'IPv4', 1 + BROKEN_MODES.length)
    const broken = await Promise.all(BROKEN_MODES.map((mode, index) => subnet.addNode(2 + index, mode)))
    const { node } = await startSingleNode(subnet)
    const countReady = (count: number) =>
      node.waitForStatus(`has ${count} ready backends`, ({ backends }) => {
        const states = backends.map(({ state }) => state)
        return !states.includes('Unknown') && states.filter((state) => state === 'Ready').length === count
      })
    await countReady(1)
    for (const host of broken) await host.stop('SIGKILL')
    await Promise.all(broken.map((host) => host.startServer()))
    await countReady(1 + broken.length)
    node.assertCleanLog()
  })

  test('survives garbage and idle connections on all its ports', async (t) => {
    const subnet = new Subnet(t)
    const { node, client } = await startSingleNode(subnet)

    const { metrics, memberlist } = CONTROL_PLANE_PORTS
    const texts = [
      '',
      'GET /status HTTP/1.1\r\n',
      'GET //[ HTTP/1.1\r\nHost: x\r\n\r\n',
      'GET /%ff%00?%=% HTTP/1.1\r\nHost: x\r\n\r\n',
      'CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n',
      'POST /status HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n',
      'GET /status HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(100),
      '\u00FF'.repeat(20_000),
    ]

    const attacks = [metrics, memberlist].flatMap((port) => texts.map((text) => ({ port, text })))
    const sent = Array.from({ length: 20 }, () => attacks)
      .flat()
      .map(({ port, text }) => {
        const socket = connect(port, node.address).on('error', () => {})
        t.after(() => socket.destroy())
        return new Promise((resolve) => socket.write(text, resolve))
      })
    await Promise.all(sent)

    await client.waitForAnswer(node)
    await node.waitForPhase('Active')
    assert.match(await client.run(`curl -sS --max-time 20 http://${node.address}:${metrics}/status`), /"Active"/)
    node.assertCleanLog()
  })

  for (const family of FAMILIES) {
    test(`answers only repeated requests while it has neither a majority nor a ready server (${family})`, async (t) => {
      const subnet = new Subnet(t, family, 3)
      const [node, client] = await Promise.all([subnet.addNode(1, null), subnet.addClient()])
      const otherMac = '02:00:00:00:00:77'
      const setEntry = () => client.run(`ip neighbor replace ${subnet.vip} lladdr ${otherMac} nud stale dev eth0`)
      const hasEntry = async (mac: string) => (await client.run(`ip neighbor show ${subnet.vip}`)).includes(mac)
      await setEntry()
      node.startPod()
      await subnet.waitForOwner([node])
      assert.deepEqual(await client.listVipHolders(), [])
      assert.ok(await hasEntry(otherMac), 'the node has announced the VIP')
      await client.run('ip neighbor flush all')
      await subnet.waitFor('the kernel of the client resolves the VIP', async () => {
        await client.request()
        return await hasEntry(node.mac)
      })
      await setEntry()
      await node.startServer()
      await subnet.waitFor('the node announces the VIP', () => hasEntry(node.mac))
      assert.deepEqual(await (await subnet.addClient(1)).listVipHolders(), [node.mac])
    })

    test(`recovers when its interface goes down and loses its addresses (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const { owner, other, client } = await startPair(subnet)
      await owner.run('ip link set eth0 down; ip address flush dev eth0')
      await client.waitForAnswer(other)
      await owner.run(`ip link set eth0 up; ip address add ${owner.managementAddress}/24 dev eth0
        ip address replace ${subnet.formatAssignment(owner.address)}`)
      await subnet.waitForOwner([owner, other])
      await other.stopPod()
      await client.waitForAnswer(owner)
      owner.assertCleanLog()
    })
  }

  test('exits when the address of its node changes, and uses the new one after the restart', async (t) => {
    const subnet = new Subnet(t, 'IPv6')
    const { node, client } = await startSingleNode(subnet)
    await node.run(`ip address add ${subnet.formatAssignment(subnet.formatAddress(77))}
      ip address delete ${node.address}/64 dev eth0`)
    const speaker = node.getProcess('speaker')
    await subnet.waitFor('the speaker exits', () => speaker.hasExited)
    assert.match(speaker.log, mention(`${node.address} to ${subnet.formatAddress(77)}`))
    node.startPod()
    await client.waitForAnswer(node)
  })
})
