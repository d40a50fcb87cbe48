import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readZonedTime } from '../../../../src/model/schedule/zoned-time.ts'
import { fc } from '../../../support/fast-check.ts'

test('a time with a zone is read as Date.parse reads it', () => {
  const zones = fc.constantFrom('Z', '+05:30', '-08:00', '+1245', '-0330')
  fc.assert(
    fc.property(fc.integer({ min: 0, max: 2e13 }), zones, (ms, zone) => {
      const text = new Date(ms).toISOString().replace('Z', zone)
      assert.equal(readZonedTime(text), Date.parse(text))
    }),
  )
})

test('the forms of Python and PostgreSQL are read too', () => {
  for (const text of [
    '2028-02-29 10:00:00.000000+01:00',
    '2028-02-29 09:00+00',
    '2028-02-29t09:00z',
  ])
    assert.equal(readZonedTime(text), Date.UTC(2028, 1, 29, 9))
})

test('a time that does not exist is refused', () => {
  for (const date of ['2100-02-29', '2030-04-31', '2030-12-32', '2030-13-01', '2030-01-00'])
    assert.equal(readZonedTime(`${date}T00:00Z`), 'there is no such time')
  for (const time of ['24:00', '09:60', '09:00:60'])
    assert.equal(readZonedTime(`2030-01-31T${time}Z`), 'there is no such time')
})
