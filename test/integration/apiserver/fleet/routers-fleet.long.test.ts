// SPDX-License-Identifier: Apache-2.0
/** Runs the case files of the multi-cluster guide in order, from its pools to the loss of a cluster. */
import '../../../framework/netns/enter-sandbox.ts'
import './routers-fleet-cases.ts'
import './routers-fleet-balancer-cases.ts'
import './routers-fleet-monitoring-cases.ts'
