// The `tls` option of a client. app/client-tls.ts implements it.

/** Certificates and keys are PEM contents, not file names. */
export interface TlsOptions {
  /** Authorities that may sign the brokers' certificates. Default: those that Node trusts. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** A client certificate, followed by any intermediate certificates. Needs `key`. */
  readonly cert?: string | Uint8Array | undefined
  /** The unencrypted private key for `cert`. */
  readonly key?: string | Uint8Array | undefined
  /** The name that every broker's certificate must have. Default: the host connected to. */
  readonly servername?: string | undefined
  /** `false` accepts any certificate, so anyone can pose as a broker. Default true. */
  readonly rejectUnauthorized?: boolean | undefined
}
