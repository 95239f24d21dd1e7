// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './run-with-netns-hosts.ts'

test('the controller avoids and reports pool addresses that gateways, name servers and external hosts use', () =>
  runTestsWithHosts('infrastructure-addresses-cases.ts'))
