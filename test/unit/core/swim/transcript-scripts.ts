// One script per main SWIM rule. The expected output is in transcripts/.

import { clusterId } from '../../../../src/model/ids.ts'
import { Script } from './script.ts'

const KNOWN = { id: clusterId('c'.repeat(32)), foundedMs: 5000, shards: 64 }

export const SCRIPTS: Readonly<Record<string, () => Script>> = {
  'brokers join through their seeds': () => {
    const d = new Script(
      'A founds a cluster; B joins through a seed list that includes itself; C joins through B',
    )
    d.start('A')
    d.quietly(500)
    d.note('b is another name of B')
    d.start('B', { seeds: ['B', 'b', 'A'] })
    d.run(300)
    d.note('C asks B, and A hears of it')
    d.start('C', { seeds: ['B'] })
    d.run(1000)
    d.view('A')
    d.view('C')
    return d
  },

  'an indirect probe prevents a suspicion': () => {
    const d = new Script('A cannot reach B, but C and D can, so no member is suspected')
    d.settled('A', 'B', 'C', 'D')
    d.cut('A', 'B')
    d.run(3000)
    d.health('A')
    return d
  },

  'a confirmed suspicion quickly becomes a death': () => {
    const d = new Script(
      'B dies; A and C confirm the suspicion to each other, which shortens the timeout',
    )
    d.settled('A', 'B', 'C')
    d.kill('B')
    d.run(4600)
    d.view('A')
    return d
  },

  'a member refutes an unconfirmed suspicion': () => {
    const d = new Script(
      'Only A suspects B, so the timeout stays long, and B refutes the suspicion',
      {
        helpers: 0,
      },
    )
    d.settled('A', 'B', 'C')
    d.cut('A', 'B')
    d.run(3500)
    d.health('A')
    return d
  },

  'a new boot replaces the old one immediately': () => {
    const d = new Script(
      'B restarts before its failure is detected; the new boot replaces the old one immediately',
    )
    d.settled('A', 'B')
    d.kill('B')
    d.start('B', { seeds: ['A'], boot: 2, cluster: KNOWN })
    d.run(1500)
    d.view('A')
    return d
  },

  'a member restored from an old disk is refused': () => {
    const d = new Script(
      'B starts from a restored disk; its peers remember the boot count and refuse it',
    )
    d.settled('A', 'B', 'C')
    d.kill('B')
    d.note('through a seed')
    d.start('B', { seeds: ['A'], boot: 1, cluster: KNOWN })
    d.run(100)
    d.note('without one: somebody that it pings, or that pings it, refuses it')
    d.start('B', { boot: 1, cluster: KNOWN })
    d.run(300)
    return d
  },

  'a new node at an old address does not answer for the old node': () => {
    const d = new Script(
      'B returns with an empty disk as the new node X, which does not answer pings for B',
    )
    d.settled('A', 'B')
    d.kill('B')
    d.start('X', { at: 'B', seeds: ['A'] })
    d.run(5200)
    d.view('A')
    return d
  },

  'members reconnect after a long partition': () => {
    const d = new Script(
      'A and B are partitioned from C until the gossip has ended; then the two sides reconnect',
      {
        deadProbeMaxMs: 8000,
      },
    )
    d.settled('A', 'B', 'C')
    d.cut('A', 'C')
    d.cut('B', 'C')
    d.quietly(60_000)
    d.view('A')
    d.note('the network is whole again')
    d.mend()
    d.run(1200)
    d.view('A')
    d.view('C')
    return d
  },

  'a leaving member is not declared dead': () => {
    const d = new Script(
      'B leaves; all members learn of it, and none declares it dead or probes it',
    )
    d.settled('A', 'B', 'C')
    d.leave('B')
    d.run(2500)
    d.view('A')
    return d
  },

  'a paused member suspects no others': () => {
    const d = new Script('A is paused for five seconds and suspects no other member afterwards')
    d.settled('A', 'B', 'C')
    d.sleep('A')
    d.quietly(5000)
    d.note('A goes on')
    d.awake('A')
    d.run(1500)
    d.health('A')
    d.view('A')
    return d
  },

  'a flapping member is damped for longer each time': () => {
    const d = new Script('B restarts repeatedly and is damped for longer each time')
    d.settled('A', 'B', 'C')
    for (let boot = 2; boot <= 4; boot++) {
      d.note(`boot ${boot}`)
      d.kill('B')
      d.start('B', { seeds: ['A'], boot, cluster: KNOWN })
      d.run(150)
      d.view('A')
      d.quietly(3000)
    }
    d.note('and then stays')
    d.quietly(60_000)
    d.view('A')
    return d
  },

  'the leader hint with the newest term wins': () => {
    const d = new Script(
      'Shard leader hints are gossiped, and the newest term wins in any order of arrival',
    )
    d.settled('A', 'B', 'C')
    d.cut('A', 'C')
    d.lead('A', 7, 4)
    d.lead('C', 7, 5)
    d.run(900)
    return d
  },

  'a newer single-broker cluster yields to an older cluster': () => {
    const d = new Script(
      'B founds a separate cluster by mistake, at an address that the older cluster knows',
    )
    d.settled('A', 'B')
    d.kill('B')
    d.start('B', { cluster: { id: clusterId('d'.repeat(32)), foundedMs: 9000, shards: 64 } })
    d.run(2500)
    return d
  },

  'a broker that is its own only seed founds a cluster': () => {
    const d = new Script('Every seed of A is A itself under some name, so it founds a cluster')
    d.start('A', { seeds: ['A', 'a'] })
    d.run(10)
    d.found('A')
    return d
  },
}
