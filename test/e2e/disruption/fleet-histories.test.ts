// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { checkHostnameHistories } from '../../framework/fake/fleet-dns-properties.ts'
import { checkFleetFailoverHistories } from '../../framework/fake/fleet-failover-properties.ts'

test('every traffic steering method sends clients to a serving cluster in 10,000 random histories of two to five clusters', () =>
  checkFleetFailoverHistories(10_000))

test('no DNS server denies a hostname that a cluster serves in 1,000 random histories with mismatched specs', () =>
  checkHostnameHistories(1000))
