// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './with-hosts.ts'

test('the controller avoids and reports pool addresses that gateways, name servers and external hosts use', () =>
  runTestsWithHosts('taken-cases.ts'))
