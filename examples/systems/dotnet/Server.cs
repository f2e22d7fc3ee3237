// Each key has a slot in the first sector of a file, so a write is atomic.
using System.Text;

const int SlotSize = 16;
var file = File.OpenHandle("/data/slots", FileMode.OpenOrCreate, FileAccess.ReadWrite);
var app = WebApplication.Create(args);
app.Map("/k{slot:int}", async (int slot, HttpRequest request) =>
{
    var value = await new StreamReader(request.Body).ReadToEndAsync();
    var bytes = Encoding.ASCII.GetBytes(value.PadRight(SlotSize, '\0'));
    lock (file)
    {
        if (request.Method == "PUT") RandomAccess.Write(file, bytes, slot * SlotSize);
        else RandomAccess.Read(file, bytes, slot * SlotSize);
        // A read syncs too: a killed server may have left a value that is not durable yet.
        RandomAccess.FlushToDisk(file);
    }
    return Encoding.ASCII.GetString(bytes).TrimEnd('\0');
});
app.Run();
