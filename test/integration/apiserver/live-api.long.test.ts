// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './run-with-netns-hosts.ts'

test('the live API serves operators, and only them, through the proxy of a real API server (live-api-cases.ts)', () =>
  runTestsWithHosts('live-api-cases.ts'))
