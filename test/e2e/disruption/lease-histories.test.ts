// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { SingleActiveLeaseRenewer } from '../../../src/features/fleet/fleet-controller/quorum/lease-renewer.ts'
import { checkLeaseHistories } from '../../framework/fake/fleet-lease-properties.ts'

test('at most one cluster serves a single-active GlobalService, and one does after faults end, in 300 random histories', () =>
  checkLeaseHistories(300, (options) => new SingleActiveLeaseRenewer('default/shop', options)))
