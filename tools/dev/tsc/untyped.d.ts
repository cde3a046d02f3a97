// The parts of packages without type declarations that the kafkajs programs use.
declare module "kafkajs-snappy" {
  function codec(): unknown;
  export = codec;
}

declare module "zstd-codec" {
  export interface Simple {
    compress(data: Uint8Array): Uint8Array;
    decompress(data: Uint8Array): Uint8Array;
  }
  export const ZstdCodec: { run(loaded: (zstd: { Simple: new () => Simple }) => void): void };
}
