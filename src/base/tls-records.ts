// The first byte of TLS records (RFC 8446, section 5.1), for detecting that only one side of a
// connection uses TLS. Read as the start of a frame length, each exceeds every frame size limit.

const TLS_ALERT_RECORD = 0x15
export const TLS_HANDSHAKE_RECORD = 0x16

/** A fatal protocol_version alert: the reply of a TLS listener to a plaintext client. */
export const TLS_REQUIRED_ALERT: Uint8Array = Uint8Array.of(TLS_ALERT_RECORD, 3, 3, 0, 2, 2, 70)
