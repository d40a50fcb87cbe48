// Reads the topic `t` through the SDK, the CLI and HTTP.

import assert from 'node:assert/strict'
import type { Client, ConsumerBatch, ConsumerRecord } from '../../../src/client/api.ts'
import type { TableOptions } from '../../../src/client/table/api.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import { Rig } from '../../support/cli/rig.ts'
import type { HttpClient } from '../listeners/http/client.ts'
import { linesOf, type Row } from './history.ts'

export function rowOf({ partition, offset, key, value }: ConsumerRecord): Row {
  return {
    partition,
    offset,
    key: String(key && Buffer.from(key)),
    value: value && Buffer.from(value).toString(),
  }
}

export async function viaRecords(records: AsyncIterable<ConsumerRecord>): Promise<string[]> {
  const rows: Row[] = []
  for await (const record of records) rows.push(rowOf(record))
  return linesOf(rows)
}

export async function viaBatches(batches: AsyncIterable<ConsumerBatch>): Promise<string[]> {
  const rows: Row[] = []
  for await (const { records } of batches) rows.push(...records.map(rowOf))
  return linesOf(rows)
}

export async function viaTable(client: Client, options: TableOptions = {}): Promise<string[]> {
  await using table = client.table('t', options)
  await table.ready
  return [...table].map(([key, value]) => `${key.toString()}=${value.toString()}`).sort()
}

/** Runs `consume t` and closes the client. */
export function consumeCommand(client: Client, flags: string): ReturnType<Rig['run']> {
  const rig = new Rig()
  rig.connect = () => client
  return rig.run(`consume t ${flags}`.trim().split(' '))
}

export async function viaCli(client: Client, flags: string): Promise<string[]> {
  const { code, out, err } = await consumeCommand(client, `--json ${flags}`)
  assert.equal(code, 0, err)
  return linesOf(
    out
      .split('\n')
      .filter(Boolean)
      .map((line) => JSON.parse(line) as Row),
  )
}

export async function viaHttp(http: HttpClient, query: string): Promise<string[]> {
  const rows: Row[] = []
  for (let cursor = ''; ; ) {
    const page = await http.ok<ApiRecordPage>(`GET /v1/topics/t/records?limit=9&${query}${cursor}`)
    rows.push(...(page.records as readonly unknown[] as Row[]))
    if (page.atEnd) return linesOf(rows)
    cursor = `&cursor=${page.cursor}`
  }
}
