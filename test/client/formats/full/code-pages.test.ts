/** Every character of each code page that the manual or a message names is read as iconv reads it. */
import { spawnSync } from "node:child_process";
import { decode, encodingOf } from "../../../../lib/client/formats/encoding.ts";
import { testOnLinux } from "../../../support/linux.ts";
import { inChunks } from "../read.ts";

/** Our names, with those of iconv. */
const CODE_PAGES = {
  ...{ "windows-1252": "CP1252", "windows-1251": "CP1251", macintosh: "MACINTOSH", "utf-16le": "UTF-16LE" },
  ...{ cp932: "CP932", shift_jis: "CP932", cp949: "CP949", "euc-kr": "CP949", gbk: "GBK" },
};

/** For one byte, glibc has the Greek letter where Apple's own table has the sign for an increment. */
const DISPUTED: Readonly<Record<string, string>> = { macintosh: "Δ" };

const CHARACTERS = Array.from({ length: 0xfffe - 0x20 }, (_, at) => String.fromCharCode(0x20 + at)).filter(
  (character) => !/[\p{Cs}\p{Co}]/u.test(character),
);

/** Leaves out what the target cannot hold. */
const iconv = (input: Buffer, from: string, to: string): Buffer => spawnSync("iconv", ["-c", "-f", from, "-t", to], { input }).stdout;

for (const [name, theirs] of Object.entries(CODE_PAGES))
  testOnLinux(`--encoding=${name}`, async (t) => {
    const characters = CHARACTERS.filter((character) => character !== DISPUTED[name]);
    const file = iconv(Buffer.from(characters.join("")), "UTF-8", theirs);
    const expected = iconv(file, theirs, "UTF-8").toString();
    const bytes = () => inChunks(file, [1_001]);
    const text = (await Array.fromAsync(decode(bytes(), await encodingOf(bytes, name)))).join("");
    t.regex(expected, /[^\0-\x7f]{100}/);
    t.is(text.length, expected.length);
    t.deepEqual(
      expected.split("").filter((character, at) => text[at] !== character),
      [],
    );
  });
