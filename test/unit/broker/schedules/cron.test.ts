import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lastTickBy, tickAfter } from '../../../../src/broker/schedules/cron.ts'

function ticks(cron: string, timeZone: string, from: string, count: number): string[] {
  let timeMs = Date.parse(from)
  return Array.from({ length: count }, () => {
    timeMs = tickAfter({ cron, timeZone }, timeMs)
    return new Date(timeMs).toISOString().slice(5, 16)
  })
}

test('a local time that daylight saving skips or repeats fires once', () => {
  const newYork = 'America/New_York'
  assert.deepEqual(ticks('30 2 * * *', newYork, '2027-03-13', 3), [
    '03-13T07:30',
    '03-14T07:00',
    '03-15T06:30',
  ])
  assert.deepEqual(ticks('30 1 * * *', newYork, '2027-11-06', 3), [
    '11-06T05:30',
    '11-07T05:30',
    '11-08T06:30',
  ])
  assert.deepEqual(ticks('30 2 * * *', 'Europe/Berlin', '2027-03-27', 3), [
    '03-27T01:30',
    '03-28T01:00',
    '03-29T00:30',
  ])
  assert.deepEqual(ticks('30 2 * * *', 'Europe/Berlin', '2027-10-30', 3), [
    '10-30T00:30',
    '10-31T00:30',
    '11-01T01:30',
  ])
})

test('an hourly schedule fires in both halves of a repeated hour', () => {
  assert.deepEqual(ticks('0 * * * *', 'America/New_York', '2027-11-07T04:30Z', 3), [
    '11-07T05:00',
    '11-07T06:00',
    '11-07T07:00',
  ])
})

test('the last missed tick is the one that stepping through all of them finds', () => {
  for (const cron of ['30 1 * * *', '30 2 * * *', '*/20 * * * *', '0 21 * * 1-5']) {
    for (const from of ['2027-03-13', '2027-11-06']) {
      const recurrence = { cron, timeZone: 'America/New_York' }
      const firstMs = tickAfter(recurrence, Date.parse(from))
      let expected = firstMs
      for (let nowMs = firstMs; nowMs < firstMs + 2 * 86_400_000; nowMs += 67 * 60_000) {
        while (tickAfter(recurrence, expected) <= nowMs) expected = tickAfter(recurrence, expected)
        assert.equal(lastTickBy(recurrence, firstMs, nowMs), expected, `${cron} at ${nowMs}`)
      }
    }
  }
})
