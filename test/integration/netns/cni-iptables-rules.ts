// SPDX-License-Identifier: Apache-2.0
/**
 * iptables rules that CNI plugins install on a node of conn-forwarding-fixture.ts, in `iptables-restore` format. They
 * include every chain that a client's packet or its forwarded copy traverses. Prefixes stand in for Calico's ipsets.
 */

/**
 * Returns Calico's rules, with a NetworkPolicy that allows only port 80 to reach the Pod, and a host endpoint with a
 * preDNAT policy that allows all TCP. Any such policy makes Calico drop INVALID packets in the mangle table.
 */
export const buildCalicoRules = () => `*raw
:cali-PREROUTING -
:cali-OUTPUT -
-A PREROUTING -j cali-PREROUTING
-A OUTPUT -j cali-OUTPUT
-A cali-PREROUTING -j MARK --set-xmark 0x0/0xf0000
-A cali-PREROUTING -i cali+ -j MARK --set-xmark 0x40000/0x40000
-A cali-PREROUTING -m mark --mark 0x40000/0x40000 -m rpfilter --validmark --invert -j DROP
-A cali-OUTPUT -j MARK --set-xmark 0x0/0xf0000
COMMIT
*mangle
:cali-PREROUTING -
:cali-POSTROUTING -
:cali-from-host-endpoint -
:cali-fh-uplink -
-A PREROUTING -j cali-PREROUTING
-A POSTROUTING -j cali-POSTROUTING
-A cali-PREROUTING -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A cali-PREROUTING -m mark --mark 0x10000/0x10000 -j ACCEPT
-A cali-PREROUTING -j cali-from-host-endpoint
-A cali-PREROUTING -m mark --mark 0x10000/0x10000 -j ACCEPT
-A cali-from-host-endpoint -i uplink -g cali-fh-uplink
-A cali-fh-uplink -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A cali-fh-uplink -m conntrack --ctstate INVALID -j DROP
-A cali-fh-uplink -p tcp -j MARK --set-xmark 0x10000/0x10000
-A cali-POSTROUTING -m mark --mark 0x10000/0x10000 -j RETURN
-A cali-POSTROUTING -j MARK --set-xmark 0x0/0xf0000
COMMIT
*nat
:cali-nat-outgoing -
-A POSTROUTING -j cali-nat-outgoing
-A cali-nat-outgoing -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE --random-fully
COMMIT
*filter
:FORWARD DROP
:cali-FORWARD -
:cali-OUTPUT -
:cali-fw-cali1 -
:cali-tw-cali1 -
-A FORWARD -j cali-FORWARD
-A FORWARD -m mark --mark 0x10000/0x10000 -j ACCEPT
-A FORWARD -j MARK --set-xmark 0x10000/0x10000
-A FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT
-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A OUTPUT -j cali-OUTPUT
-A cali-FORWARD -j MARK --set-xmark 0x0/0xe0000
-A cali-FORWARD -i cali+ -j cali-fw-cali1
-A cali-FORWARD -o cali+ -j cali-tw-cali1
-A cali-OUTPUT -m mark --mark 0x10000/0x10000 -j ACCEPT
-A cali-OUTPUT -o cali+ -j RETURN
-A cali-OUTPUT -j MARK --set-xmark 0x0/0xf0000
-A cali-fw-cali1 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A cali-fw-cali1 -j DROP
-A cali-tw-cali1 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A cali-tw-cali1 -m conntrack --ctstate INVALID -j DROP
-A cali-tw-cali1 -j MARK --set-xmark 0x0/0x10000
-A cali-tw-cali1 -p tcp --dport 80 -j MARK --set-xmark 0x10000/0x10000
-A cali-tw-cali1 -m mark --mark 0x10000/0x10000 -j RETURN
-A cali-tw-cali1 -j DROP
COMMIT
`

/** Returns the rules of Flannel with --ip-masq, on a node that forwards nothing else. */
const buildFlannelRules = (node: number) => `*nat
:FLANNEL-POSTRTG -
-A POSTROUTING -j FLANNEL-POSTRTG
-A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 -j RETURN
-A FLANNEL-POSTRTG -s 10.244.${node}.0/24 -d 10.244.0.0/16 -j RETURN
-A FLANNEL-POSTRTG -s 10.244.0.0/16 -d 10.244.${node}.0/24 -j RETURN
-A FLANNEL-POSTRTG ! -s 10.244.0.0/16 -d 10.244.${node}.0/24 -j RETURN
-A FLANNEL-POSTRTG -s 10.244.0.0/16 ! -d 224.0.0.0/4 -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG ! -s 10.244.0.0/16 -d 10.244.0.0/16 -j MASQUERADE --random-fully
COMMIT
*filter
:FORWARD DROP
:FLANNEL-FWD -
-A FORWARD -j FLANNEL-FWD
-A FLANNEL-FWD -s 10.244.0.0/16 -j ACCEPT
-A FLANNEL-FWD -d 10.244.0.0/16 -j ACCEPT
COMMIT
`

export const CNI_RULE_BUILDERS: Readonly<Record<string, (node: number) => string>> = {
  Calico: buildCalicoRules,
  Flannel: buildFlannelRules,
}

/** Input for `iptables-restore` that removes all CNI rules. */
export const EMPTY_IPTABLES_RULES = '*raw\nCOMMIT\n*mangle\nCOMMIT\n*nat\nCOMMIT\n*filter\n:FORWARD ACCEPT\nCOMMIT\n'
