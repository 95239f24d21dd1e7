// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './with-hosts.ts'

test('what is wrong in a cluster, and what mends it (doctor-cases.ts, in a namespace)', () =>
  runTestsWithHosts('doctor-cases.ts'))

test('what is wrong with nodes, and what mends it (doctor-nodes-cases.ts, in namespaces)', () =>
  runTestsWithHosts('doctor-nodes-cases.ts'))

test('what speakers hear on a link reaches people (look-cases.ts, in namespaces)', () =>
  runTestsWithHosts('look-cases.ts'))
