// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('BGP TCP sockets honor MD5 passwords, TTL limits, devices and source addresses in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'tcp-kernel.ts')))

test('BGP TCP sockets distinguish peers with the same address in two networks by device', () =>
  runTestsInNamespace(join(import.meta.dirname, 'tcp-device-kernel.ts')))

/**
 * Shell script that adds the test addresses and then drops all capabilities that a speaker lacks
 * (deploy/manifests/speaker.yaml).
 */
const AS_SPEAKER = `ip link set lo up
for address in fd00::1 fd00:1::1 fd00:1::2 fd00:2::1; do ip address add $address/128 dev lo nodad; done
exec setpriv --bounding-set -all,+net_raw --inh-caps -all,+net_raw "$@"`

test("the kernel rate-limits a connection flood per source with only the speaker's capabilities", () =>
  runTestsInNamespace(join(import.meta.dirname, 'accept-rate-limit-kernel.ts'), ['sh', '-ec', AS_SPEAKER, 'sh']))
