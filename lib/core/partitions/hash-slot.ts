/** Redis Cluster's hash slots. The client library shares this file, so it imports nothing. */

export const SLOTS = 16_384;

/** The Redis Cluster slot of a client's key, given as a byte string. */
export function slotOf(key: string): number {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open + 1);
  return (close > open + 1 ? crc16(key, open + 1, close) : crc16(key, 0, key.length)) & (SLOTS - 1);
}

export function partitionOfSlot(slot: number, partitions: number): number {
  return ((slot * partitions) / SLOTS) | 0;
}

/** CRC-16/XMODEM. */
const POLYNOMIAL = 0x1021;

const CRC_OF_BYTE = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ POLYNOMIAL;
  return crc;
});

function crc16(chars: string, from: number, to: number): number {
  let crc = 0;
  for (let at = from; at < to; at++) crc = ((crc << 8) & 0xffff) ^ CRC_OF_BYTE[(crc >>> 8) ^ chars.charCodeAt(at)]!;
  return crc;
}
