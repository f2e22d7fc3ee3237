// Calls the user's function for each job, in a process that stays up like a web server.
//
// The arguments are a file, the name of a function that it exports, and the ID of a job for the
// warm-up. Each input line has the number of a call and the ID of its job. Calls overlap if one of
// them takes too long.

const fs = require("node:fs");
const readline = require("node:readline");
const { pathToFileURL } = require("node:url");

const FRAMES_MAX = 4;

const WARMED_UP = "/tmp/protosim-warmed-up";

const report = (text) => fs.writeSync(1, `protosim-submit ${text}\n`);

// One line with the error and some of its frames, which tabs separate.
function describe(error) {
  const lines = String(error?.stack).split("\n").map((line) => line.trim());
  const isForeign = (line) => line.includes("node:") || line.includes(__filename);
  const frames = lines.filter((line) => line.startsWith("at ") && !isForeign(line));
  // The outermost frame is usually the user's.
  frames.splice(FRAMES_MAX - 1, frames.length - FRAMES_MAX);
  return [String(error).replace(/\s+/g, " "), ...frames].join("\t");
}

async function main() {
  // The file must not mistake these for arguments of its own.
  const [path, name, firstJob] = process.argv.splice(2);
  const module = await import(pathToFileURL(path));
  const submit = module[name] ?? module.default?.[name];
  if (typeof submit !== "function") {
    console.error(`error: ${path} exports no function \`${name}\``);
    process.exit(1);
  }
  // The first call loads and connects, which no run should pay for. Its error fails the boot.
  if (!fs.existsSync(WARMED_UP)) {
    await submit(firstJob);
    fs.mkdirSync(WARMED_UP);
  }

  readline.createInterface({ input: process.stdin }).on("line", async (line) => {
    const [number, job] = line.split(" ");
    try {
      await submit(job);
      report(`${number} ok`);
    } catch (error) {
      report(`${number} ${describe(error)}`);
    }
  });
  report("ready");
}

main();
