-- Returns the header of the table `redis`, one JSON object for each key, and `end`.
-- Equal data must give equal text, so whatever comes from a hash table is sorted.

local TAIL = '[\128-\191]'
local UTF8_SEQUENCES = {
  '[\194-\223]' .. TAIL, '[\224-\239]' .. TAIL:rep(2), '[\240-\244]' .. TAIL:rep(3),
}

local function is_utf8(bytes)
  for _, sequence in ipairs(UTF8_SEQUENCES) do bytes = bytes:gsub(sequence, '.') end
  return not bytes:find('[\128-\255]')
end

-- JSON cannot hold binary data, so that is escaped as by redis-cli.
local function text(bytes)
  if is_utf8(bytes) then return cjson.encode(bytes) end
  return cjson.encode((bytes:gsub('[\128-\255]', function(byte)
    return string.format('\\x%02x', byte:byte())
  end)))
end

local function array(items)
  for index, item in ipairs(items) do
    items[index] = type(item) == 'table' and array(item) or text(item)
  end
  return '[' .. table.concat(items, ',') .. ']'
end

local function object(names_and_values)
  local fields = {}
  for index = 1, #names_and_values, 2 do
    fields[#fields + 1] = text(names_and_values[index]) .. ':' .. text(names_and_values[index + 1])
  end
  table.sort(fields)
  return '{' .. table.concat(fields, ',') .. '}'
end

local function value(key, kind)
  if kind == 'string' then return text(redis.call('GET', key)) end
  if kind == 'list' then return array(redis.call('LRANGE', key, 0, -1)) end
  if kind == 'hash' then return object(redis.call('HGETALL', key)) end
  if kind == 'zset' then return object(redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')) end
  if kind == 'stream' then return array(redis.call('XRANGE', key, '-', '+')) end
  if kind == 'ReJSON-RL' then return redis.call('JSON.GET', key) end
  if kind == 'set' then
    local members = redis.call('SMEMBERS', key)
    table.sort(members)
    return array(members)
  end
  return text(redis.call('DUMP', key))
end

local lines = { '["redis", ["key"], [], {}]' }
for database in redis.call('INFO', 'keyspace'):gmatch('db(%d+):') do
  redis.call('SELECT', database)
  local prefix = database == '0' and '' or 'db' .. database .. '/'
  for _, key in ipairs(redis.call('KEYS', '*')) do
    local kind = redis.call('TYPE', key).ok
    lines[#lines + 1] = '{"key":' .. text(prefix .. key) .. ',"type":' .. text(kind)
      .. ',"value":' .. value(key, kind)
      .. ',"expires":' .. tostring(redis.call('PTTL', key) >= 0) .. '}'
  end
end
lines[#lines + 1] = 'end'
return lines
