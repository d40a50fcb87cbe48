// The keys of waiting records. Progress has only their hashes, so they are read from the topic,
// which the broker allows only to users who may consume it.

import { useEffect, useState } from 'preact/hooks'
import type { WaitingRecord } from '../../model/group/summary.ts'
import type { ApiGroupProgress, ApiRecord, ApiRecordPage } from '../../model/http-api.ts'
import { get, pathOf, queryOf } from '../api.ts'
import { isGranted } from '../permissions.ts'

export type RecordKey = Pick<ApiRecord, 'key' | 'decodedKey'> | 'hidden' | 'unavailable'

/** Reads from the partition of a waiting record. */
export function recordsPath(
  { topic, partition }: WaitingRecord,
  offset: number,
  limit: number,
): string {
  const query = queryOf({ partition, offset, limit, decode: 'true', onOpenTransaction: 'stop' })
  return `${pathOf('topics', topic)}/records?${query}`
}

async function readKey(waiting: WaitingRecord, signal: AbortSignal): Promise<RecordKey> {
  const { offset } = waiting
  const page = await get<ApiRecordPage>(recordsPath(waiting, offset, 1), signal)
  const [record] = page.records
  return record?.offset === offset
    ? { key: record.key, decodedKey: record.decodedKey }
    : 'unavailable'
}

/** Reads each listed record once, one at a time. A key is undefined until then, and for a batch. */
export function useKeys({
  partitions,
  waitingRecords,
}: ApiGroupProgress): (record: WaitingRecord) => RecordKey | undefined {
  const [keys, setKeys] = useState<ReadonlyMap<string, RecordKey>>(new Map())
  const topicIds = new Map(partitions.map(({ topic, topicId }) => [topic, topicId]))
  const idOf = ({ topic, partition, offset, lastOffset }: WaitingRecord): string =>
    `${topicIds.get(topic)}/${partition}/${offset}/${lastOffset}`
  const records = waitingRecords.items.filter(({ offset, lastOffset }) => offset === lastOffset)
  const ids = records.map(idOf)

  async function readAll(signal: AbortSignal): Promise<void> {
    const found = new Map([...keys].filter(([id]) => ids.includes(id)))
    const grants = new Map<string, Promise<boolean>>()
    for (const record of records.filter((each) => !found.has(idOf(each)))) {
      // A refused read would be written to the audit log.
      const grant = grants.get(record.topic) ?? isGranted('consume', record.topic)
      grants.set(record.topic, grant)
      const key = await grant
        .then<RecordKey>((mayRead) => (mayRead ? readKey(record, signal) : 'hidden'))
        .catch((): RecordKey => 'unavailable')
      if (signal.aborted) return
      setKeys(new Map(found.set(idOf(record), key)))
    }
  }

  useEffect(() => {
    const controller = new AbortController()
    void readAll(controller.signal)
    return () => controller.abort()
  }, [ids.join()])
  return (record) => keys.get(idOf(record))
}
