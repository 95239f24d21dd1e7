// SPDX-License-Identifier: Apache-2.0
/** Starts dhcpcd, systemd-networkd and keepalived on test hosts, and sends address probes through a speaker. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import type { Program } from '../../lab/program.ts'
import { until } from '../../lab/wait.ts'
import { type LinkAnswers, readLinkAnswers } from '../../src/advice/link-answers.ts'
import { orderLocal } from '../../src/programs/listeners/ask-local.ts'
import { whoHasRequest } from '../../src/programs/listeners/orders.ts'

/** Address conflict detection alone takes up to 9 s (RFC 5227 §2.1.1), and the machine may be busy. */
export const TIMEOUT_MS = 40_000

type StaticAddress = Readonly<{ host: string; address: string; gateway: string }>

/** Starts dhcpcd with a static address in a /24. It gets private state directories and runs no hooks. */
export function startDhcpcd(scene: FailoverScene, { host, address, gateway }: StaticAddress): Program {
  const lines = ['nodev', 'noipv4ll', 'ipv4only', `static ip_address=${address}/24`, `static routers=${gateway}`]
  const file = writeConfig(scene, `dhcpcd-${host}.conf`, lines)
  const script = `mount -t tmpfs run /run; mount -t tmpfs state /var/lib; exec dhcpcd --nobackground --script /bin/true --config ${file} eth0`
  return scene.startOther(host, `dhcpcd-${host}`, ['sh', '-ec', script])
}

/** Starts systemd-networkd with a static address in a /24 and conflict detection. A read-only /sys makes it work without udev. */
export function startNetworkd(scene: FailoverScene, { host, address, gateway }: StaticAddress): Program {
  const file = writeConfig(scene, `networkd-${host}.network`, [
    '[Match]\nName=eth0',
    `[Network]\nGateway=${gateway}\nIPv6AcceptRA=yes`,
    `[Address]\nAddress=${address}/24\nDuplicateAddressDetection=ipv4`,
  ])
  const script = [
    'mount -o remount,bind,ro /sys',
    'mount -t tmpfs run /run',
    'mkdir -p /run/systemd/network',
    `install -m 644 ${file} /run/systemd/network/00-lab.network`,
    'SYSTEMD_LOG_TARGET=console exec /lib/systemd/systemd-networkd',
  ]
  return scene.startOther(host, `networkd-${host}`, ['sh', '-ec', script.join('\n')])
}

type VrrpRouter = Readonly<{ host: string; priority: number; groups: Readonly<Record<string, readonly string[]>> }>

/** Starts keepalived without virtual MAC addresses, so its addresses go on eth0. Priority 255 becomes the master at once. */
export async function startKeepalived(scene: FailoverScene, { host, priority, groups }: VrrpRouter): Promise<Program> {
  const state = priority === 255 ? 'MASTER' : 'BACKUP'
  const instances = Object.entries(groups).map(([name, addresses]) => {
    const settings = `state ${state}\npriority ${priority}\nadvert_int 2\ninterface eth0\nvirtual_router_id 51`
    return `vrrp_instance ${name} {\n${settings}\nvirtual_ipaddress {\n${addresses.join('\n')}\n}\n}`
  })
  const file = writeConfig(scene, `keepalived-${host}.conf`, instances)
  const files = ['--use-file', file, '--pid', `${file}.pid`, '--vrrp_pid', `${file}.vrrp`]
  const flags = ['--dont-fork', '--vrrp', '--log-console', '--no-syslog']
  const program = scene.startOther(host, `keepalived-${host}`, ['keepalived', ...flags, ...files])
  for (const name of Object.keys(groups)) await program.said(`(${name}) Entering ${state} STATE`, TIMEOUT_MS)
  return program
}

/** Resolves when the output of `ip ARGUMENTS` on the host contains the text. */
export async function waitForIp(
  scene: FailoverScene,
  host: string,
  [args, text]: readonly [string, string],
): Promise<void> {
  const read = () => scene.host(host).run(['ip', ...args.split(' ')])
  const describe = async () => `"ip ${args}" on ${host} does not show "${text}":\n${await read()}`
  await until(async () => (await read()).includes(text) || undefined, describe, TIMEOUT_MS)
}

/** Makes the speaker of the node probe an address, as `explain address` does. */
export async function probeFrom(scene: FailoverScene, node: string, address: string): Promise<LinkAnswers> {
  const speaker = { program: 'speaker', runDirectory: scene.runDirectoryOf(node) } as const
  const answers = readLinkAnswers(await orderLocal(speaker, whoHasRequest(address)))
  assert.ok(answers, `the speaker of ${node} has not probed ${address}`)
  return answers
}

function writeConfig(scene: FailoverScene, name: string, lines: readonly string[]): string {
  const path = join(dirname(scene.manifests), name)
  writeFileSync(path, `${lines.join('\n')}\n`)
  return path
}
