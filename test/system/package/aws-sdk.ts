// The AWS SDK is an optional peer dependency, which only an s3:// object store loads.

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../../support/broker-process.ts'
import { IMPORTS, type Project, REQUIRES } from './project.ts'

const SDK = 'node_modules/@aws-sdk/client-s3'
const LOADED = 'aws-sdk-loaded'

/** The project must have EastGuard, and not the AWS SDK. */
export async function checkAwsSdkIsOptional(project: Project): Promise<void> {
  const s3 = {
    object_store_url: 's3://bucket/prefix',
    object_store_endpoint: `http://127.0.0.1:${await freePort()}`,
    object_store_access_key_id: 'id',
    object_store_secret_access_key: 'secret',
  }
  const file = { object_store_url: `file://${project.dir}/store` }
  /** What a program in each module system prints after it has started a broker. */
  const start = async (config: object, expected: RegExp): Promise<void> => {
    const main = `
startBroker({ config: ${JSON.stringify(config)} })
  .then((broker) => broker.stop())
  .then(() => console.log('started'), (error) => console.log(error.code, error.message))`
    project.write('store.mjs', IMPORTS + main)
    project.write('store.cjs', REQUIRES + main)
    assert.match(await project.run('node', 'store.mjs'), expected)
    assert.match(
      await project.run('node', '--no-experimental-require-module', 'store.cjs'),
      expected,
    )
  }
  await start(s3, /^INVALID_CONFIG .*is not installed: run `npm install @aws-sdk\/client-s3@/)

  mkdirSync(join(project.dir, SDK), { recursive: true })
  project.write(`${SDK}/package.json`, '{ "main": "index.js" }')
  project.write(
    `${SDK}/index.js`,
    `require('node:fs').writeFileSync('${LOADED}', ''); throw new Error('a stand-in')`,
  )
  await start(file, /^started/)
  await project.run('node_modules/.bin/eg-cli', '--version')
  assert.equal(existsSync(join(project.dir, LOADED)), false)
  await start(s3, /^INVALID_CONFIG .*failed to load \(a stand-in\)/)
  assert.equal(existsSync(join(project.dir, LOADED)), true)
  rmSync(join(project.dir, SDK), { recursive: true })
}
