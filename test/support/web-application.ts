// The program that tests run under process managers and package managers.

/** A web server with default options that counts its visits, and reports when it gets a lock. */
export const WEB_APPLICATION = `import { createServer } from "node:http";
import { createCache } from "ringhold";

const cache = await createCache();

createServer(async (request, response) => {
  const visits = await cache.increment(\`visits:\${request.url}\`).catch(() => "unknown");
  response.end(\`\${visits} visits\n\`);
}).listen(Number(process.env.PORT ?? 3000), "127.0.0.1");

await cache.lock("jobs", { wait: Infinity }); // one process at a time gets past this line
console.log(\`process \${process.pid} runs the scheduled jobs\`);
`;
