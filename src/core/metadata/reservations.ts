// A restore reserves the name and the id of each topic before it copies anything. Clients then cannot
// create the topic, its offsets can be stored before it appears, and a later attempt gets the same id.
//
//   ReserveTopic ──> held by a job ──RestoreReservedTopic──> the topic exists
//                      │    ▲
//         ReleaseTopic ▼    │ ReserveTopic
//                      not held ──any creation of the name──> gone
//
// The creation ends the reservation, so no two topics ever have its id.

import { hashOfName } from '../../model/cluster/shards.ts'
import type { CommandOf, Refusal, ResultOf } from './commands.ts'
import { refuse } from './topic.ts'
import type { MetadataState, MetadataView, Reservation } from './types.ts'

type Reservations = Pick<MetadataState, 'reservations'>

function reservationOf(
  { reservations }: Pick<MetadataView, 'reservations'>,
  name: string,
): Reservation | undefined {
  return reservations.get(hashOfName(name))?.find((each) => each.name === name)
}

export function putReservation(state: Reservations, reservation: Reservation): void {
  dropReservation(state, reservation.name)
  const hash = hashOfName(reservation.name)
  state.reservations.set(hash, [...(state.reservations.get(hash) ?? []), reservation])
}

export function dropReservation({ reservations }: Reservations, name: string): void {
  if (reservations.size === 0) return
  const hash = hashOfName(name)
  const others = reservations.get(hash)?.filter((each) => each.name !== name) ?? []
  if (others.length === 0) reservations.delete(hash)
  else reservations.set(hash, others)
}

export function reserveTopic(
  state: MetadataState,
  { name, topicId, creationToken, holder, replaces }: CommandOf<'ReserveTopic'>,
): ResultOf<'ReserveTopic'> {
  if (state.topicsByName.has(name))
    return refuse('TOPIC_EXISTS', `the topic '${name}' exists`, { name })
  const current = reservationOf(state, name)
  const isSameRestore = current?.creationToken === creationToken
  if (isSameRestore && holder === undefined)
    return { ok: true, answer: { topicId: current.topicId } }
  const token = current?.holder?.token
  if (token !== undefined && token !== holder?.token && token !== replaces)
    return refuse('METADATA_CONFLICT', `another restore has reserved the topic '${name}'`, { name })
  const reserved = isSameRestore ? current.topicId : topicId
  putReservation(state, { name, topicId: reserved, creationToken, ...(holder && { holder }) })
  return { ok: true, answer: { topicId: reserved } }
}

export function releaseTopic(
  state: MetadataState,
  { name, token }: CommandOf<'ReleaseTopic'>,
): ResultOf<'ReleaseTopic'> {
  const current = reservationOf(state, name)
  if (current?.holder?.token === token) {
    const { holder: _holder, ...released } = current
    putReservation(state, released)
  }
  return { ok: true, answer: {} }
}

/** Refuses the creation of a topic, unless the job with `token` holds its name or, without one, none does. */
export function reservationFault(
  state: MetadataView,
  { name, topicId, token }: Pick<Reservation, 'name' | 'topicId'> & { readonly token?: string },
): Refusal | undefined {
  const current = reservationOf(state, name)
  if (token === undefined) {
    if (current?.holder === undefined) return undefined
    const message = `the topic '${name}' is being restored; if that restore has failed, run it again, or give it up with eg-cli delete-topic`
    return refuse('NOT_READY', message, { name })
  }
  if (current?.holder?.token === token && current.topicId === topicId) return undefined
  const message = `the restore of topic '${name}' was given up by delete-topic, or taken over by another restore`
  return refuse('UNKNOWN_TOPIC', message, { name })
}
