// SPDX-License-Identifier: Apache-2.0
/** Starts dhcpcd, systemd-networkd and keepalived on test hosts, and sends a speaker's address probes. */
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

/** Address conflict detection alone takes up to 9 s (RFC 5227 §2.1.1), and the machine may be busy. */
export const TIMEOUT_MS = 40_000

type StaticAddress = Readonly<{ host: string; address: string; gateway: string }>

/** Starts dhcpcd with a static address in a /24. It gets private state directories and runs no hooks. */
export function startDhcpcd(fixture: FailoverFixture, { host, address, gateway }: StaticAddress): LoggedProcess {
  const lines = ['nodev', 'noipv4ll', 'ipv4only', `static ip_address=${address}/24`, `static routers=${gateway}`]
  const file = writeConfig(fixture, `dhcpcd-${host}.conf`, lines)
  const script = `mount -t tmpfs run /run; mount -t tmpfs state /var/lib; exec dhcpcd --nobackground --script /bin/true --config ${file} eth0`
  return fixture.startProcess(host, `dhcpcd-${host}`, ['sh', '-ec', script])
}

/** Starts systemd-networkd with a static address in a /24 and conflict detection. A read-only /sys makes it work without udev. */
export function startNetworkd(fixture: FailoverFixture, { host, address, gateway }: StaticAddress): LoggedProcess {
  const file = writeConfig(fixture, `networkd-${host}.network`, [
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
  return fixture.startProcess(host, `networkd-${host}`, ['sh', '-ec', script.join('\n')])
}

type VrrpRouter = Readonly<{ host: string; priority: number; groups: Readonly<Record<string, readonly string[]>> }>

/** Starts keepalived without virtual MAC addresses, so its addresses go on eth0. Priority 255 becomes the master at once. */
export async function startKeepalived(
  fixture: FailoverFixture,
  { host, priority, groups }: VrrpRouter,
): Promise<LoggedProcess> {
  const state = priority === 255 ? 'MASTER' : 'BACKUP'
  const instances = Object.entries(groups).map(([name, addresses]) => {
    const settings = `state ${state}\npriority ${priority}\nadvert_int 2\ninterface eth0\nvirtual_router_id 51`
    return `vrrp_instance ${name} {\n${settings}\nvirtual_ipaddress {\n${addresses.join('\n')}\n}\n}`
  })
  const file = writeConfig(fixture, `keepalived-${host}.conf`, instances)
  const files = ['--use-file', file, '--pid', `${file}.pid`, '--vrrp_pid', `${file}.vrrp`]
  const flags = ['--dont-fork', '--vrrp', '--log-console', '--no-syslog']
  const keepalived = fixture.startProcess(host, `keepalived-${host}`, ['keepalived', ...flags, ...files])
  for (const name of Object.keys(groups)) await keepalived.waitForLog(`(${name}) Entering ${state} STATE`, TIMEOUT_MS)
  return keepalived
}

/** Resolves when the output of `ip ARGUMENTS` on the host contains the text. */
export async function waitForIp(
  fixture: FailoverFixture,
  host: string,
  [args, text]: readonly [string, string],
): Promise<void> {
  const read = () => fixture.host(host).run(['ip', ...args.split(' ')])
  const describe = async () => `"ip ${args}" on ${host} does not show "${text}":\n${await read()}`
  await pollUntil(async () => (await read()).includes(text) || undefined, describe, TIMEOUT_MS)
}

/** Sends a speaker's probes from a node. Returns the MAC addresses that reply for each target, or null if it is skipped. */
export async function probeFrom(
  fixture: FailoverFixture,
  node: Readonly<{ name: string; address: string }>,
  targets: readonly string[],
): Promise<readonly (readonly string[] | null)[]> {
  const script = join(import.meta.dirname, 'send-address-probes.ts')
  return JSON.parse(await fixture.host(node.name).run([process.execPath, script, node.address, ...targets]))
}

function writeConfig(fixture: FailoverFixture, name: string, lines: readonly string[]): string {
  const path = join(dirname(fixture.manifests), name)
  writeFileSync(path, `${lines.join('\n')}\n`)
  return path
}
