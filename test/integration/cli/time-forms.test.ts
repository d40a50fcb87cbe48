// The times that the commands which skip or delete records accept.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rig } from '../../support/cli/rig.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER } from '../groups/support.ts'

test('reset-offsets and delete-records refuse only a time that is ambiguous', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1, 3)
    for (const command of ['reset-offsets g --topic t --dry-run', 'delete-records t --yes']) {
      const run = (time: string) => {
        const rig = new Rig()
        rig.connect = () => c.connect()
        return rig.run([...command.split(' '), `@${time}`])
      }
      for (const time of ['Jan 31 2020', '01/31/2020', 'Fri, 31 Jan 2020 12:00:00 +0100']) {
        const { code, err } = await run(time)
        assert.equal(code, 0, err)
        assert.match(err, /is read as 2020-01-3/)
      }
      for (const time of [
        '2020',
        '1580472000',
        '01/02/2020',
        'Jan 31 12:00 +0100',
        'Fri Jan 31 12:00:00 CST 2020',
      ])
        assert.equal((await run(time)).code, 2, time)
    }
  }))
