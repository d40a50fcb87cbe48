// Reads a due time that is written as text. It needs a zone, because the machines that write and read
// it often have different ones.

const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d(?:\.\d+)?))? ?(Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)?)?$/i
const EXAMPLES = '2030-01-31T09:00:00Z or 2030-01-31T09:00:00+05:30'

/** Milliseconds since 1970, or what is wrong with the text. */
export function readZonedTime(text: string): number | string {
  const match = ISO_TIME.exec(text)
  if (match === null) return `expected milliseconds since 1970, or a time such as ${EXAMPLES}`
  if (match[4] === undefined) return `a date needs a time of day and a zone, as in ${EXAMPLES}`
  if (match[7] === undefined) return `the time needs a zone, as in ${EXAMPLES}`
  const at = (group: number): number => Number(match[group] ?? 0)
  const [year, month, day, hour, minute, second] = [at(1), at(2), at(3), at(4), at(5), at(6)]
  const days = daysBefore(year, month) + day - 1
  const isDate = month >= 1 && month <= 12 && day >= 1 && days < daysBefore(year, month + 1)
  if (!isDate || hour > 23 || minute > 59 || second >= 60) return 'there is no such time'
  const offset = (match[8] === '-' ? -1 : 1) * (at(9) * 60 + at(10))
  return ((days * 24 + hour) * 60 + minute - offset) * 60_000 + Math.round(second * 1000)
}

/** The days from 1970 to the month. Years start in March here, so that a leap day comes last. */
function daysBefore(year: number, month: number): number {
  const [years, months] = month > 2 ? [year, month - 3] : [year - 1, month + 9]
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400)
  return years * 365 + leapDays + Math.floor((153 * months + 2) / 5) - 719_468
}
