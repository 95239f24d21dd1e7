// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './with-hosts.ts'

test('no Service gets a taken address (taken-cases.ts, in namespaces)', () => runTestsWithHosts('taken-cases.ts'))
