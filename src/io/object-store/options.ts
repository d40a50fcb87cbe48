/** A file:// store uses only `timeoutMs`. An empty string counts as absent. */
export interface ObjectStoreOptions {
  /** For a whole call, including queueing and the body. Default: 30,000. */
  readonly timeoutMs?: number | undefined
  /** The http:// or https:// address of an S3-compatible server. The bucket then goes in the path. */
  readonly endpoint?: string | undefined
  /** Default: us-east-1 with an endpoint, and otherwise that of the AWS environment. */
  readonly region?: string | undefined
  /** Give both or neither. Default: the AWS SDK's credential chain. */
  readonly accessKeyId?: string | undefined
  readonly secretAccessKey?: string | undefined
}
