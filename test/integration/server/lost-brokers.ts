// Loses brokers of a simulated cluster for good.

import type { ZonedCluster } from './zoned-cluster.ts'

export async function lose(
  cluster: ZonedCluster,
  ...brokers: number[]
): Promise<readonly string[]> {
  for (const broker of brokers) cluster.brokers.powerOff(broker)
  await cluster.until('they are declared dead', async () => {
    const described = await cluster.admin.describeCluster()
    return described.brokers.filter(({ state }) => state === 'dead').length === brokers.length
  })
  await cluster.sleep(2000)
  return brokers.map((broker) => cluster.node(broker))
}

/** Loses the broker that has the only replica of the topic's open segment. */
export async function loseLeader(cluster: ZonedCluster, topic: string): Promise<readonly string[]> {
  const [leader] =
    (await cluster.admin.describeTopic(topic)).ranges[0]?.segments.at(-1)?.replicas ?? []
  return await lose(
    cluster,
    cluster.brokers.machines.findIndex(({ nodeId }) => nodeId === leader),
  )
}

/** The brokers that hold the open segment of the only partition of the topic that has records. */
export async function holdersOf(
  { admin, brokers }: ZonedCluster,
  topic: string,
): Promise<number[]> {
  const partition = (await admin.listOffsets(topic, 'latest')).findIndex(({ offset }) => offset > 0)
  const { ranges } = await admin.describeTopic(topic)
  const range = ranges.find(({ endPartition }) => partition < endPartition)
  return (range?.segments.at(-1)?.replicas ?? []).map((node) =>
    brokers.machines.findIndex(({ nodeId }) => nodeId === node),
  )
}
