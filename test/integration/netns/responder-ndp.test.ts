// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the NDP responder interoperates with the Linux kernel on a veth pair', () =>
  runTestsInNamespace(join(import.meta.dirname, 'responder-ndp-cases.ts')))

test('the native NDP responder joins the solicited-node multicast groups of its addresses', () =>
  runTestsInNamespace(join(import.meta.dirname, 'ndp-multicast-groups-cases.ts')))
