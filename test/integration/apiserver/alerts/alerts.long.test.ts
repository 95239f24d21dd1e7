// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the Prometheus tests against real components in this order: ServiceMonitors, recorded failures, and one live
 * alert.
 */
import '../../../framework/netns/enter-sandbox.ts'
import './alerts-monitors-cases.ts'
import './alerts-failures-cases.ts'
import './alerts-live-cases.ts'
