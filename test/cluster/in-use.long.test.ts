// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { runTestsWithHosts } from './with-hosts.ts'

test('addresses in use are not allocated (in-use-cases.ts, in namespaces)', () => runTestsWithHosts('in-use-cases.ts'))
